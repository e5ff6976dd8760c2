package import Buffers

/// Reads and writes the payloads of one binary format. Immutable, and shared by all shards.
///
/// Work and memory are linear in the payload's size, and nesting ends at ``JSON/maximumDepth``. Values may point into
/// the payload and into the codec, so both outlive them.
package protocol PayloadCodec: AnyObject, Sendable {
    /// The type of what ``decode(_:in:)`` gives, for the check of paths.
    var type: PayloadType { get }

    /// - Throws: ``EvaluationError/decodePayload(_:)`` with the offset, also at a limit of depth or memory.
    func decode(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) -> Value

    /// Raises an error if the payload is malformed, without building its values.
    func check(_ bytes: Bytes, in arena: Arena) throws(EvaluationError)

    /// Appends the value's encoding. `output` may be the arena's scratch buffer.
    /// - Throws: ``EvaluationError/encodePayload(_:)`` with the path; the output is unspecified then.
    func encode(_ value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError)

    /// - Returns: a reader that skips the rest of a payload; nil if the whole payload has to be decoded.
    func reader(of paths: [SlotPath]) -> (any PayloadPathReader)?

    /// The codec of the same format whose values are those of that version of rule files. It does not allocate.
    func inVersion(_ version: RuleVersion) -> any PayloadCodec
}

extension PayloadCodec {
    package func inVersion(_ version: RuleVersion) -> any PayloadCodec { self }

    /// The value's encoding as a string in the arena.
    package func encoded(_ value: Value, in arena: Arena) throws(EvaluationError) -> Value {
        arena.scratch.removeAll()
        try encode(value, to: arena.scratch, in: arena)
        return try arena.string(copying: arena.scratch.bytes)
    }
}

extension Value {
    /// A string that a codec has made, with the type bytes if that version has it.
    func asBytes(in version: RuleVersion) -> Value { version >= .v2 ? .binary(bytes) : self }
}

/// A constant path into a payload, and the slot that receives its value.
package struct SlotPath: Sendable {
    /// Never empty.
    package let steps: [JSONPathStep]
    package let slot: Int
}

/// Reads some paths of a payload in one pass. Confined to the thread that asked for it.
package protocol PayloadPathReader: AnyObject {
    /// Sets the slot of each path to the value that ``JSONPathStep/read(_:_:)`` finds in the decoded payload.
    /// - Throws: as ``PayloadCodec/decode(_:in:)``. Damage inside a part that is skipped may go unnoticed.
    func read(_ bytes: Bytes, into slots: UnsafeMutableBufferPointer<JSONSlot>, in arena: Arena) throws(EvaluationError)
}
