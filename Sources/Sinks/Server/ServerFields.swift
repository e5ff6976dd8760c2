import ConfigSchema

/// The keys of an action that sends rows to a server through a ``ServerConnection``.
enum ServerFields {
    private static let common: [any ConfigField] = [
        DeliveryFields.connector, DeliveryFields.enable, DeliveryFields.timeout, DeliveryFields.description,
        DeliveryFields.tags, DeliveryFields.createdAt, DeliveryFields.modifiedAt,
        Field(group: "retry", DeliveryFields.Retry.schedule, hotReload: true, doc: DeliveryFields.retry.doc).with(
            .plain),
        Field(group: "batch", DeliveryFields.Batch.limits, hotReload: true, doc: DeliveryFields.batch.doc).with(.plain),
        DeliveryFields.replicableBuffer, DeliveryFields.order, DeliveryFields.orderKey, DeliveryFields.breaker,
        DeliveryFields.resource, DeliveryFields.templates, DeliveryFields.rateLimit, DeliveryFields.deadLetter,
        UnsupportedField("local_topic", accepts: "", instead: "write a rule that selects the topic"),
    ]

    static let poolSize = IgnoredField("pool_size", because: "an action has one connection on each node").with(.plain)

    static func action(_ type: String, _ own: [any ConfigField]) -> FieldSet {
        FieldSet("actions.\(type)", own + common, check: DeliveryFields.check)
    }
}

extension [YAMLNode?] {
    /// For ``SinkType/destination(_:)`` and ``SinkType/credentials(_:)``.
    var written: String { compactMap { $0?.writtenJSON }.joined() }
}

extension ConfigValues {
    /// A value as it may be shown: without what variables and files have brought into it.
    func shown(_ field: some ConfigField) -> String {
        node(field).flatMap { TemplateMask.masked($0, key: field.name).text } ?? ""
    }
}
