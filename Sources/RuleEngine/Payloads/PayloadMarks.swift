package import Buffers

/// What a queued row needs besides its values, so that it is rendered again as it was the first time: which of its strings
/// are payloads, and of which format. This is a stored format, in little-endian fields:
///
///     length (4) · count (4) · for each opaque payload, its hash (8) · the format's id ·
///     [Sparkplug's definitions · for each payload, its number (4)]
///
/// The members of the row and of all objects in it are numbered depth first.
package enum PayloadMarks {
    /// For a row of an arena that ``Arena/keepsBytes``. Call it after the row has been written, which bounds its size and depth.
    package static func append(of row: Value, in arena: Arena, to output: OutputBuffer) {
        output.appendCounted {
            var opaque = arena.typedPayload.hasOpaque ? arena.typedPayload.opaque : []
            if arena.typedPayload.count >= 0 { collectUnnumbered(in: row, isInArray: false, arena, into: &opaque) }
            output.append(littleEndian: UInt32(opaque.count))
            for hash in opaque.sorted() { output.append(littleEndian: hash) }
            guard arena.typedPayload.count >= 0 else { return output.append(counted: "") }
            output.append(counted: arena.typedPayload.name)
            var count: UInt32 = 0
            var isFirst = true
            forEachMember(of: row, &count) { number, value in
                guard arena.isPayload(value) else { return }
                if isFirst { ValueCodec.append(arena.typedPayload.definitions, to: output) }
                isFirst = false
                output.append(littleEndian: number)
            }
        }
    }

    /// Declares the payloads of a row that has been read back.
    /// - Parameter marks: without the length that ``append(of:in:to:)`` puts before them; empty for a row that has none.
    package static func declare(_ marks: Bytes, of row: Value, in arena: Arena, catalog: () -> PayloadCatalog)
        throws(EvaluationError)
    {
        guard !marks.isEmpty else { return }
        arena.typedPayload.keepsBytes = true
        var input = StoredReader(marks)
        for _ in 0..<min(Int(input.integer(UInt32.self)), marks.count / 8) {
            arena.declare(opaqueHash: input.integer())
        }
        let name = input.text()
        guard !input.isAtEnd else { return }
        let codec = catalog().codec(withID: name) ?? UndeclaredFormat(id: name)
        let definitions = try ValueCodec.read(&input, in: arena)
        var next = input.integer(UInt32.self)
        var count: UInt32 = 0
        forEachMember(of: row, &count) { number, value in
            guard number == next else { return }
            arena.declare(stored: value, codec: codec, name: name, definitions: definitions)
            next = input.isAtEnd ? .max : input.integer()
        }
    }

    /// A payload within an array has no number, so it becomes opaque.
    private static func collectUnnumbered(
        in value: Value, isInArray: Bool, _ arena: Arena, into hashes: inout Set<UInt64>
    ) {
        if isInArray, !value.bytes.isEmpty, arena.isPayload(value) { hashes.insert(Arena.opaqueHash(of: value.bytes)) }
        for element in value.elements { collectUnnumbered(in: element, isInArray: true, arena, into: &hashes) }
        for member in value.members { collectUnnumbered(in: member.value, isInArray: isInArray, arena, into: &hashes) }
    }

    private static func forEachMember(of object: Value, _ count: inout UInt32, _ body: (UInt32, Value) -> Void) {
        for member in object.members {
            body(count, member.value)
            count &+= 1
            forEachMember(of: member.value, &count, body)
        }
    }
}

/// Stands for a message type that has been removed since a row was queued. The row's bytes can still be sent.
private final class UndeclaredFormat: PayloadCodec {
    private let error: EvaluationError

    init(id: String) {
        let type = id.split(separator: ":").dropFirst().first ?? id[...]
        error = .rejected(
            name: "payload_undeclared",
            reason: "the payload has the type \(type), which is gone; restore its schema")
    }

    var type: PayloadType { .any }
    func decode(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) -> Value { throw error }
    func check(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) { throw error }
    func encode(_ value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) { throw error }
    func reader(of paths: [SlotPath]) -> (any PayloadPathReader)? { nil }
}
