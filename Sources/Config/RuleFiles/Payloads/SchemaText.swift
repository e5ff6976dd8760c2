import ConfigSchema

/// Why a schema cannot be compiled.
struct SchemaFailure: Error {
    let problems: [ConfigProblem]
}

/// One text of a schema as its compiler reads it, and the way from a place in it to what the user wrote.
struct SchemaText {
    private enum Origin {
        case file(SourceFile)
        /// A `source` that is text.
        case scalar(YAMLNode)
        /// A JSON Schema in YAML.
        case tree(YAMLNode)
    }

    let bytes: [UInt8]
    private let origin: Origin

    init(inline node: YAMLNode) {
        bytes = SourceFile(name: "", text: node.text ?? node.json).bytes
        origin = node.text == nil ? .tree(node) : .scalar(node)
    }

    /// - Throws: for a YAML file that is not one document.
    init(_ file: SourceFile, _ language: SchemaFields.Language) throws(SchemaFailure) {
        guard language == .json, [".yaml", ".yml"].contains(where: file.name.lowercased().hasSuffix) else {
            bytes = file.bytes
            origin = .file(file)
            return
        }
        let parsed = YAMLParser.parse(file)
        if let problem = parsed.problems.first(where: { $0.severity == .error }) {
            throw SchemaFailure(problems: [problem])
        }
        let documents = parsed.documents.filter { !$0.isNull }
        guard documents.count == 1 else {
            let message = "the file has \(documents.count) documents, not one"
            throw SchemaFailure(problems: [ConfigProblem(.badSchema, message, in: file, at: Self.start)])
        }
        bytes = Array(documents[0].json.utf8)
        origin = .tree(documents[0])
    }

    private static let start = SourcePosition(line: 1, column: 1)

    private var text: SourceFile {
        if case .file(let file) = origin { file } else { SourceFile(name: "source.json", bytes: bytes) }
    }

    /// - Parameter position: in ``bytes``.
    func problem(_ message: String, hint: String? = nil, at position: SourcePosition, length: Int = 1) -> ConfigProblem
    {
        switch origin {
        case .file(let file):
            return ConfigProblem(.badSchema, message, hint: hint, in: file, at: position, length: length)
        case .tree(let node): return node.problem(.badSchema, message, hint: hint)
        case .scalar(let node):
            guard node.hasExactPositions else {
                return node.problem(.badSchema, "\(message) (at \(position) of the source)", hint: hint)
            }
            let place = node.position(ofByteOffset: text.byteOffset(of: position))
            return ConfigProblem(.badSchema, message, hint: hint, in: node.source, at: place, length: length)
        }
    }

    func problem(_ message: String, hint: String?, atByte offset: Int) -> ConfigProblem {
        problem(message, hint: hint, at: text.position(ofByte: offset))
    }

    /// - Parameter pointer: the keys and indexes that lead to a keyword of a JSON Schema.
    func problem(_ message: String, hint: String?, atPointer pointer: [String]) -> ConfigProblem {
        if case .tree(let root) = origin {
            return Self.node(pointer, in: root).problem(.badSchema, message, hint: hint)
        }
        // JSON is YAML, but for corners such as a repeated key.
        guard let root = YAMLParser.parse(text).documents.first else {
            return problem("\(message) (at /\(pointer.joined(separator: "/")))", hint: hint, at: Self.start)
        }
        let node = Self.node(pointer, in: root)
        return problem(message, hint: hint, at: node.start, length: node.markedLength)
    }

    /// The key or the item at the end of the pointer, or the last one on its way that exists.
    private static func node(_ pointer: [String], in root: YAMLNode) -> YAMLNode {
        var (marked, value) = (root, root)
        for step in pointer {
            if let entry = value.entry(step) {
                marked = entry.key
                value = entry.value
            } else if let items = value.items, let index = Int(step), items.indices.contains(index) {
                marked = items[index]
                value = marked
            } else {
                break
            }
        }
        return marked
    }
}
