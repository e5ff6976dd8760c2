package import Buffers

/// The metrics that an NBIRTH or a DBIRTH has defined. Confined to one thread, and immutable.
package final class SparkplugBirth {
    package static let maxMetrics = 100_000

    /// Holds the definitions.
    private let arena = Arena(chunkSize: 1024)
    /// Null for an alias that the birth gives to two names.
    private var byAlias: [UInt64: Value] = [:]
    private var byName = Value.emptyObject

    /// - Parameter scratch: the caller resets it.
    /// - Throws: ``EvaluationError/decodePayload(_:)``, also for more than ``maxMetrics``.
    package init(_ payload: Bytes, scratch: Arena) throws(EvaluationError) {
        arena.admit(inputBytes: payload.count)
        var named: [Member] = []
        for metric in SparkplugFields(try Self.outline(of: payload, scratch))["metrics"].elements {
            let metric = SparkplugFields(metric)
            guard !metric["name"].bytes.isEmpty else { continue }
            let name = try arena.string(copying: metric["name"].bytes)
            var draft = try SparkplugFields.Draft(.emptyObject, room: 3, in: arena)
            draft.set("name", name)
            draft.set("datatype", metric["datatype"])
            if let alias = metric.alias {
                draft.set("alias", try .unsigned(alias, in: arena))
                let isTaken = byAlias[alias].map { compareBytes(SparkplugFields($0)["name"].bytes, name.bytes) != 0 }
                byAlias[alias] = isTaken == true ? .null : draft.object
            }
            named.append(Member(key: name.bytes, value: draft.object))
        }
        byName = try arena.object(named)
    }

    /// Appends a payload that defines the same metrics, without their values and properties.
    /// - Throws: as the initializer.
    package static func appendDefinitions(of payload: Bytes, to output: OutputBuffer, scratch: Arena)
        throws(EvaluationError)
    {
        try SparkplugSchema.outline.encode(try outline(of: payload, scratch), to: output, in: scratch)
    }

    private static func outline(of payload: Bytes, _ arena: Arena) throws(EvaluationError) -> Value {
        arena.admit(inputBytes: payload.count)
        let outline = try SparkplugSchema.outline.decode(payload, in: arena)
        guard SparkplugFields(outline)["metrics"].count <= maxMetrics else {
            throw .decodePayload(PayloadFault("the birth exceeds the limit of \(maxMetrics) metrics", path: "metrics"))
        }
        return outline
    }

    /// Its memory, about.
    package var byteCount: Int { 512 + arena.used + byAlias.capacity * 32 }

    /// `{alias, datatype, name}`, valid as long as this object; null if the birth does not define the metric.
    func definition(of metric: SparkplugFields) -> Value {
        let name = metric["name"].bytes
        let found = name.isEmpty ? metric.alias.flatMap { byAlias[$0] } ?? .null : byName.member(name)
        return found.isUndefined ? .null : found
    }
}
