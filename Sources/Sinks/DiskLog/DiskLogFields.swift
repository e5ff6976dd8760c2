import ConfigSchema

/// `connectors.disk_log.<name>` and `actions.disk_log.<name>`. [EMQX disk_log]
enum DiskLogFields {
    static let filePath = Field(
        "filepath", .nonEmptyString, .required, hotReload: true, doc: "The file's path."
    ).with(.plain)
    static let maximumSize = Field(
        "max_file_size", .byteSize(.kilobytes(1)...(.gigabytes(1024))), .required, hotReload: true,
        doc: "A larger file is rotated.")
    static let maximumFiles = Field(
        "max_file_number", .int(1...65535), .required, hotReload: true, doc: "Maximum files; the oldest is deleted.")

    static let connector = FieldSet(
        "connectors.disk_log",
        [
            filePath, maximumSize, maximumFiles, DeliveryFields.enable, DeliveryFields.description, DeliveryFields.tags,
            UnsupportedField("rotation"), IgnoredField("resource_opts", because: "startup never waits").with(.plain),
            DeliveryFields.createdAt, DeliveryFields.modifiedAt,
        ])

    enum Parameters {
        static let template = Field("template", .string, doc: "The line template; defaults to the whole row as JSON.")
            .with(.plain, .multiline)
        static let writeMode = Field(
            "write_mode", .choice("async", "sync"), default: "async", noEffect: "lines are written in batches",
            doc: "Accepted for EMQX compatibility.")
        static let all = FieldSet("parameters", [template, writeMode])
    }
    static let parameters = Field(group: "parameters", Parameters.all, hotReload: true, doc: "The line.")

    static let action = FieldSet(
        "actions.disk_log",
        [
            DeliveryFields.connector, DeliveryFields.enable, parameters, DeliveryFields.resource,
            DeliveryFields.description, DeliveryFields.tags,
            DeliveryFields.createdAt, DeliveryFields.modifiedAt,
            UnsupportedField("fallback_actions"),
        ])
}
