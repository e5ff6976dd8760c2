package import Buffers

/// Sparkplug B payloads. Beside its fields on the wire, each metric has one typed `value`, and the name and the datatype
/// that its birth has defined.
///
/// The codec has no state. A message's definitions are a column of its event (``SparkplugResolution/definitions``), so
/// they are archived and replayed with it, and a later birth cannot change them.
package final class SparkplugCodec: PayloadCodec {
    package static let shared = SparkplugCodec()
    /// Has only the fields on the wire, so that a payload can be changed and encoded again.
    package static var withoutBirth: any PayloadCodec { SparkplugSchema.payload }

    package var type: PayloadType {
        let metric = Self.adding(
            ["value": { .any }, "unknown_alias": { .scalar("a boolean") }],
            to: SparkplugSchema.schema.codec(named: "Payload.Metric")?.type ?? .any)
        // A declaration of `spBv1.0/#` covers the JSON of STATE messages too.
        return Self.adding(
            ["metrics": { .array { metric } }, "online": { .scalar("a boolean") }], to: SparkplugSchema.payload.type)
    }

    private static func adding(_ added: [String: PayloadType.Part], to type: PayloadType) -> PayloadType {
        guard case .object(let name, let members, let others) = type else { return type }
        return .object(name: name, members: members.merging(added) { $1 }, others: others)
    }

    /// With the definitions that the arena has for this payload.
    package func decode(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) -> Value {
        let payload = try SparkplugSchema.payload.decode(bytes, in: arena)
        let definitions = SparkplugDefinitions(arena.definitions(of: bytes), of: payload)
        return try SparkplugFields.mapMetrics(of: payload, in: arena) { (position, metric) throws(EvaluationError) in
            let definition = definitions.definition(of: metric, at: position)
            var draft = try SparkplugFields.Draft(metric.object, room: 3, in: arena)
            if metric["name"].bytes.isEmpty, metric.alias != nil {
                draft.set("name", definition["name"])
                if definition["name"].isUndefined { draft.set("unknown_alias", .true) }
            }
            var datatype = metric["datatype"]
            if SparkplugDatatype(datatype) == nil, !definition["datatype"].isUndefined {
                datatype = definition["datatype"]
                draft.set("datatype", datatype)
            }
            draft.set("value", try SparkplugValueReader.value(of: metric, as: SparkplugDatatype(datatype), in: arena))
            return draft.object
        }
    }

    package func check(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) {
        try SparkplugSchema.payload.check(bytes, in: arena)
    }

    /// A metric may have `value` in place of its field on the wire, and its datatype's name in place of the number.
    package func encode(_ value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) {
        let payload = try SparkplugFields.mapMetrics(of: value, in: arena) {
            (position, metric) throws(EvaluationError) in
            do throws(EvaluationError) { return try SparkplugValueWriter.wireForm(of: metric, in: arena) } catch {
                guard case .encodePayload(let fault) = error else { throw error }
                throw .encodePayload(fault.under(position: position).under(key: Value.string("metrics").bytes))
            }
        }
        try SparkplugSchema.payload.encode(payload, to: output, in: arena)
    }

    package func reader(of paths: [SlotPath]) -> (any PayloadPathReader)? {
        let metrics = JSONPathStep.key("metrics")
        return paths.contains { $0.steps.first == metrics } ? nil : SparkplugSchema.payload.reader(of: paths)
    }
}
