import Buffers
import RuleEngine

/// Turns the JSON that an operator has written into a payload of the topic's declared format.
enum PayloadEncoder {
    /// - Returns: the JSON itself, unless the topic has a binary format. An empty payload stays empty.
    static func encoded(_ json: [UInt8], topic: String, in payloads: PayloadCatalog) throws(ControlError) -> [UInt8] {
        guard !json.isEmpty, !topic.isEmpty, let declaration = Array(topic.utf8).withUnsafeBytes(payloads.declaration),
            let codec = declaration.codec
        else { return json }
        let arena = Arena()
        let output = OutputBuffer()
        arena.admit(inputBytes: json.count)
        do throws(EvaluationError) {
            let text = try arena.bytes(count: json.count)
            text.copyBytes(from: json)
            let value = try WrittenBytes.resolved(try JSON.decode(Bytes(text), in: arena), in: arena)
            try codec.encode(value, to: output, in: arena)
        } catch {
            let format = declaration.formatName
            throw ControlError(.rejected, "the payload cannot be encoded as \(format): \(PayloadFault(error))")
        }
        return withExtendedLifetime(arena) { Array(output.bytes) }
    }

    /// Nil unless the payload is JSON that should have been encoded.
    static func warning(for payload: [UInt8], topic: String, in payloads: PayloadCatalog) -> String? {
        guard let declaration = Array(topic.utf8).withUnsafeBytes(payloads.declaration) else { return nil }
        return payload.withUnsafeBytes { declaration.faultOfUnencodedJSON($0)?.reason }
    }
}
