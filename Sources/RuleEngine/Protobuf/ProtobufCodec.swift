package import Buffers

/// The payloads of one protobuf message type. Its values are those of EMQX's `schema_decode`.
///
/// `@unchecked Sendable`: `memory` owns the tables, which never change.
package final class ProtobufCodec: PayloadCodec, @unchecked Sendable {
    /// The message type's full name.
    package let name: String
    private let message: UnsafePointer<ProtobufMessage>
    private let memory: ProtobufMemory

    init(_ message: UnsafePointer<ProtobufMessage>, ownedBy memory: ProtobufMemory) {
        name = String(decoding: message.pointee.name, as: UTF8.self)
        self.message = message
        self.memory = memory
    }

    package var type: PayloadType {
        var members: [String: PayloadType.Part] = [:]
        for field in message.pointee.fields {
            members[String(decoding: field.name, as: UTF8.self)] = part(for: field)
        }
        return .object(name: name, members: members, others: .forbidden)
    }

    /// A known field that has another wire type is skipped, as in Google's parsers.
    package func decode(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) -> Value {
        try ProtobufDecoder.read(bytes, as: message, isChecking: false, in: arena)
    }

    /// Also refuses a known field that has another wire type. No compatible change of a schema causes one, so the
    /// payload is of another type.
    package func check(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) {
        _ = try ProtobufDecoder.read(bytes, as: message, isChecking: true, in: arena)
    }

    package func encode(_ value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) {
        try ProtobufEncoder(output: output, arena: arena).message(value, message, depth: 1)
    }

    package func reader(of paths: [SlotPath]) -> (any PayloadPathReader)? {
        ProtobufPathReader(paths, of: message, ownedBy: memory)
    }

    private func part(for field: ProtobufField) -> PayloadType.Part {
        let element: PayloadType.Part
        if field.kind == .map, let entry = field.message {
            let value = part(for: entry.pointee.fields[1])
            return { .object(name: "", members: [:], others: .any(value)) }
        } else if let nested = field.message {
            let codec = ProtobufCodec(nested, ownedBy: memory)
            element = { codec.type }
        } else {
            let type: PayloadType =
                switch field.kind {
                case .string, .bytes: .any
                case .bool: .scalar("a boolean")
                case .enumeration:
                    .enumeration(
                        names: field.enumeration?.pointee.byName.map { String(decoding: $0.name, as: UTF8.self) } ?? [])
                default: .scalar("a number")
                }
            element = { type }
        }
        guard field.isRepeated else { return element }
        return { .array(of: element) }
    }
}
