import Buffers
import RuleEngine

/// Reads a payload that was stored redacted. Protobuf gives a missing scalar its type's zero, and takes no bytes for a message
/// of zeros; neither may pass for what the device has sent.
final class RedactedCodec: PayloadCodec {
    static let withheld = EvaluationError.decodePayload(PayloadFault("redaction has withheld the payload"))

    private let base: any PayloadCodec
    private let paths: MemberPaths?

    /// - Parameter paths: what was redacted; nil if the payload itself is unchanged or empty.
    init(_ base: any PayloadCodec, without paths: MemberPaths?) {
        self.base = base
        self.paths = paths
    }

    var type: PayloadType { base.type }

    func decode(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) -> Value {
        guard !bytes.isEmpty else { throw Self.withheld }
        let value = try base.decode(bytes, in: arena)
        guard let paths else { return value }
        return try ValueFilter(paths, from: .plain, scratch: OutputBuffer(), arena: arena).filtered(value) ?? value
    }

    func check(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) { _ = try decode(bytes, in: arena) }

    func encode(_ value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) {
        try base.encode(value, to: output, in: arena)
    }

    func reader(of paths: [SlotPath]) -> (any PayloadPathReader)? { nil }
}
