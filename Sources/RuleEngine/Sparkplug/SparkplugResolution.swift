package import Buffers

/// What a message needs from its birth.
package struct SparkplugResolution {
    /// The column `sparkplug_metrics`: for each metric its definition, or null if it needs none or has none. Undefined if
    /// all would be null. It points into the arena and into the birth.
    package private(set) var definitions = Value.undefined
    /// For the first alias that has no name.
    package private(set) var fault: PayloadFault?

    /// - Parameter birth: the last one of the message's edge node or device.
    /// - Throws: ``EvaluationError/decodePayload(_:)``.
    package init(of payload: Bytes, birth: SparkplugBirth?, in arena: Arena) throws(EvaluationError) {
        arena.admit(inputBytes: payload.count)
        let metrics = SparkplugFields(try SparkplugSchema.outline.decode(payload, in: arena))["metrics"].elements
        let found = try arena.allocate(Value.self, count: metrics.count)
        // Four bytes can stand for a name of any length, and rows store the names.
        var room = 64 * 1024 + 32 * payload.count
        for position in metrics.indices {
            let metric = SparkplugFields(metrics[position])
            let hasName = !metric["name"].bytes.isEmpty
            let isComplete = hasName && SparkplugDatatype(metric["datatype"]) != nil
            let definition = isComplete ? .null : birth?.definition(of: metric) ?? .null
            room -= SparkplugFields(definition)["name"].bytes.count
            found[position] = room < 0 ? .null : definition
            if found[position].kind == .object {
                definitions = .array(UnsafeBufferPointer(found))
            } else if fault == nil, !hasName, metric.alias != nil {
                let reason = room < 0 ? Self.tooLong : birth == nil ? Self.noBirth : Self.unknownAlias
                fault = PayloadFault(reason, path: "metrics[\(position + 1)].alias")
            }
        }
    }

    /// The definitions in the `detail` of an archive's row. If that is damaged, the message's aliases are unknown.
    package static func definitions(inDetail detail: Bytes, _ arena: Arena) -> Value {
        guard !detail.isEmpty else { return .undefined }
        arena.admit(inputBytes: detail.count)
        return SparkplugFields((try? JSON.decode(detail, in: arena)) ?? .undefined)["sparkplug_metrics"]
    }

    package static func definitions(inDetail detail: String, _ arena: Arena) -> Value {
        arena.admit(inputBytes: detail.utf8.count)
        return definitions(inDetail: ((try? arena.string(detail)) ?? .undefined).bytes, arena)
    }

    private static let noBirth = "unknown alias, because no birth is stored; ask the edge node for a rebirth"
    private static let unknownAlias =
        "unknown alias, which the last birth gives to no metric or to several; ask the edge node for a rebirth"
    private static let tooLong =
        "the names of the aliases exceed the limit of 64 KiB and 32 times the payload's size; use shorter names"
}
