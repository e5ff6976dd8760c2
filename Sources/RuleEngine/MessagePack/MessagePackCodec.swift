package import Buffers

/// MessagePack.
package final class MessagePackCodec: PayloadCodec {
    package static let shared = MessagePackCodec()

    package var type: PayloadType { .any }
    package func decode(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) -> Value { preconditionFailure() }
    package func check(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) { preconditionFailure() }
    package func encode(_ value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) {
        preconditionFailure()
    }
    package func reader(of paths: [SlotPath]) -> (any PayloadPathReader)? { nil }
}
