import Buffers
package import ConfigSchema
package import RuleEngine
import TableFiles

/// Converts between the payloads of a binary format and the YAML or JSON that people write for them.
package struct WrittenPayload {
    /// Why a payload cannot be encoded.
    package struct Misfit: Error {
        package let message: String
        /// As in ``PayloadFault``.
        var path = ""

        /// - Parameter payload: as it is written.
        package func problem(in payload: YAMLNode) -> ConfigProblem {
            Self.node(at: path[...], in: payload).problem(.badValue, message)
        }

        /// The innermost node on the way. A key may contain dots and brackets.
        private static func node(at path: Substring, in node: YAMLNode) -> YAMLNode {
            let steps: [(name: String, node: YAMLNode)] =
                node.items?.enumerated().map { ("[\($0 + 1)]", $1) } ?? node.entries?.map { ($0.name, $0.value) } ?? []
            for step in steps where path.hasPrefix(step.name) {
                let rest = path.dropFirst(step.name.count)
                if rest.isEmpty { return node.entry(step.name)?.key ?? step.node }
                if rest.first == "." { return Self.node(at: rest.dropFirst(), in: step.node) }
                if rest.first == "[" { return Self.node(at: rest, in: step.node) }
            }
            return node
        }
    }

    /// For messages: the protobuf message type, or the format.
    package let name: String
    private let codec: any PayloadCodec

    /// Nil for JSON.
    package init?(_ declaration: PayloadDeclaration) {
        guard let codec = declaration.codec else { return nil }
        self.codec = codec
        name = declaration.formatName
    }

    package init(_ codec: any PayloadCodec) {
        self.codec = codec
        name = "the format of the transformation"
    }

    /// `{hex: …}` and `{base64: …}` give the payload's bytes. Inside a value, `{$hex: …}` and `{$base64: …}` give a string's.
    package func bytes(of node: YAMLNode) throws(Misfit) -> [UInt8] {
        if let text = node.text { return try bytes(ofText: Array(text.utf8)) }
        return try bytes(of: Self.value(node))
    }

    /// JSON, and a YAML mapping, are encoded. Other text is the payload itself if it is empty, binary or valid in the format.
    package func bytes(ofText text: [UInt8]) throws(Misfit) -> [UInt8] {
        if let value = StoredValue(json: text) { return try bytes(of: value) }
        let hasControls = text.contains { $0 < 0x20 && ![0x09, 0x0A, 0x0D].contains($0) }
        guard !text.isEmpty, !hasControls, String(validating: text, as: UTF8.self) != nil else { return text }
        let parsed = YAMLParser.parse(SourceFile(name: "payload", bytes: text))
        if !parsed.problems.hasErrors, let node = parsed.documents.first, node.kind == .mapping {
            return try bytes(of: Self.value(node))
        }
        if (try? value(of: text)) != nil { return text }
        throw Misfit(
            message: "the topic's payloads are \(name); write JSON or a YAML mapping, or the bytes as {hex: \"…\"}")
    }

    package func bytes(of value: StoredValue) throws(Misfit) -> [UInt8] {
        if let bytes = try Self.bytes(writtenAs: value) { return bytes }
        let arena = Arena()
        let output = OutputBuffer()
        defer { withExtendedLifetime(arena) {} }
        arena.admit(inputBytes: value.byteCount)
        do throws(EvaluationError) {
            try codec.encode(try WrittenBytes.resolved(try value.value(in: arena), in: arena), to: output, in: arena)
        } catch {
            let fault = PayloadFault(error)
            throw Misfit(message: "the payload cannot be encoded as \(name): \(fault)", path: fault.path)
        }
        return Array(output.bytes)
    }

    package func value(of payload: [UInt8]) throws(PayloadFault) -> StoredValue {
        let arena = Arena()
        defer { withExtendedLifetime(arena) {} }
        arena.admit(inputBytes: payload.count)
        do throws(EvaluationError) {
            return StoredValue(try codec.decode(try StoredValue.string(payload).value(in: arena).bytes, in: arena))
        } catch { throw PayloadFault(error) }
    }

    /// Digits of bytes stay text, and `.nan` and `.inf` get the names that decoding gives them.
    private static func value(_ node: YAMLNode) -> StoredValue {
        if let items = node.items { return .array(items.map { value($0) }) }
        if let entries = node.entries {
            let isBytes = ByteText.encoding(of: node) != nil
            let members = entries.map { entry in
                (entry.name, isBytes ? .string(Array((entry.value.text ?? "").utf8)) : value(entry.value))
            }
            return StoredValue(members: Dictionary(members) { $1 })
        }
        guard case .float(let number)? = node.scalar, !number.isFinite else { return StoredValue(yaml: node) }
        return .string(Array((number.isNaN ? "NaN" : number > 0 ? "Infinity" : "-Infinity").utf8))
    }

    private static func bytes(writtenAs value: StoredValue) throws(Misfit) -> [UInt8]? {
        guard case .object(let members) = value, members.count == 1, case .string(let digits) = members[0].value,
            let encoding = ByteText.encodings.first(where: { members[0].key.elementsEqual($0.utf8) })
        else { return nil }
        guard let bytes = ByteText.bytes(String(decoding: digits, as: UTF8.self), encoding: encoding) else {
            throw Misfit(message: "the payload has text that is not valid \(encoding)")
        }
        return bytes
    }
}
