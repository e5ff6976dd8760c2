package import Buffers

/// CBOR. [RFC 8949]
package final class CBORCodec: PayloadCodec {
    package static let shared = CBORCodec()

    package var type: PayloadType { .any }

    package func decode(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) -> Value {
        try BinaryDecoder<CBORFormat>.decode(bytes, in: arena)
    }

    package func check(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) {
        try BinaryDecoder<CBORFormat>.check(bytes, in: arena)
    }

    package func encode(_ value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) {
        try BinaryEncoder<CBORFormat>.encode(value, to: output, in: arena)
    }

    package func reader(of paths: [SlotPath]) -> (any PayloadPathReader)? {
        BinaryPathReader.make(CBORFormat.self, paths)
    }
}
