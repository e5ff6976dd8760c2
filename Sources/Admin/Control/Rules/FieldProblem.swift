import Buffers
package import ConfigSchema
package import JSONTree
import RuleFiles

/// An error in a definition, in parts that a form can put beside a field and translate.
package struct FieldProblem: Sendable {
    /// The object that has it; nil if it is in no object of a rule file.
    var object: ObjectKey?
    /// The keys from the definition's root; an item of a list is its index from 0. The object's name is `name`.
    package var path: [String]
    let code: String
    /// Without positions and generated ids.
    let message: String
    private var hint: String?
    /// What the key takes, such as `an integer from 1 to 64`.
    private var expected: String?
    /// The placeholder of a template that cannot be filled in.
    private var placeholder: String?

    private static let maxListed = 100

    init(_ code: String, _ message: String, in document: RuleObjectDocument? = nil, at path: [String] = []) {
        self.code = code
        self.message = message
        self.path = path
        object = document.map { ObjectKey(kind: $0.kind, type: $0.type, name: $0.name) }
    }

    /// The first errors, each with the path that its position has in its source.
    package static func all(in problems: [ConfigProblem]) -> [FieldProblem] {
        var documents: [String: [YAMLNode]] = [:]
        return problems.filter { $0.severity == .error }.prefix(maxListed).map { problem in
            if documents[problem.file] == nil { documents[problem.file] = YAMLParser.parse(problem.source).documents }
            let root = documents[problem.file]?.last { $0.start <= problem.position }
            return FieldProblem(problem, at: Place(of: problem, in: root))
        }
    }

    private init(_ problem: ConfigProblem, at place: Place) {
        object = place.object
        path = place.path
        code = problem.code.text
        message = Self.plain(problem.message, of: place.object)
        hint = problem.hint.flatMap { Self.hasPosition($0) ? nil : Self.plain($0, of: place.object) }
        expected = problem.message.wholeMatch(of: #/(?s)[a-z_]+\.\S+ takes (.+?)(?:, not .*)?/#).map { String($0.1) }
        placeholder = problem.message.wholeMatch(of: #/(?s)(\$\{.*) is not a placeholder/#).map { String($0.1) }
        guard problem.code == .missingKey,
            let missing = problem.message.wholeMatch(of: #/(.+) needs (?:the key )?"(\w+)"/#)
        else { return }
        // It is reported at the mapping that lacks the key, or at the key that needs it.
        if !place.isMapping, !path.isEmpty { path.removeLast() }
        if object?.type.isEmpty == false, missing.1.hasSuffix(".parameters"), path.isEmpty { path = ["parameters"] }
        path.append(String(missing.2))
    }

    package var json: JSONValue {
        var json: JSONValue = [
            "path": .array(path.map(JSONValue.string)), "code": .string(code), "message": .string(message),
        ]
        let optional = [
            "kind": object?.kind.rawValue, "type": object?.type, "name": object?.name, "hint": hint,
            "expected": expected, "placeholder": placeholder,
        ]
        for (key, text) in optional { json[key] = text.map(JSONValue.string) }
        return json
    }

    /// Whether a text names a place in the files of the API's objects, which no user sees.
    static func hasPosition(_ text: String) -> Bool { text.contains(#/<api \d+>:\d/#) }

    /// Replaces a key's whole path with its last part, and the object's ids with its name.
    private static func plain(_ text: String, of object: ObjectKey?) -> String {
        guard let name = object?.name else { return text }
        let path = #/\b(?:(?:connectors|actions|sources)(?:\.\w+)?|rules|webhooks|archive)\.([\w~-]+)((?:\.[\w-]+)*)/#
        let short = text.replacing(path) { match -> String in
            guard match.1.hasPrefix(name) else { return String(match.0) }
            return match.2.split(separator: ".").last { Int($0) == nil }.map(String.init) ?? name
        }
        return ShortForm.naming(short.replacing(#/\baction:\w+:/#, with: ""))
            .replacing(#/(?:\w+:)?([\w-]+)~(\d+)/#) { "\($0.1) #\($0.2)" }
            .replacing(#/(?s) \(at \d+:\d+ of the statement: .*\)$/#, with: "")
    }

    /// What a source has at the position of a problem.
    private struct Place {
        var object: ObjectKey?
        var path: [String] = []
        var isMapping = false

        init(of problem: ConfigProblem, in root: YAMLNode?) {
            guard var node = root else { return }
            var beginsMapping = false
            while let child = Self.children(of: node).last(where: { $0.start <= problem.position }) {
                beginsMapping = node.kind == .mapping && node.start == problem.position
                path.append(child.name)
                node = child.value
            }
            isMapping = node.kind == .mapping
            takeObject(of: root)
            // A block mapping has the position of its first key.
            guard beginsMapping, problem.code != .unknownKey, !path.isEmpty else { return }
            path.removeLast()
            isMapping = true
        }

        private mutating func takeObject(of root: YAMLNode?) {
            if path.count >= 3, path[1] == "transformations", let index = Int(path[2]),
                let name = root?[path[0]]?[path[1]]?.items?[index]["name"]?.text
            {
                object = ObjectKey(kind: .transformation, name: name)
                return path.removeFirst(3)
            }
            guard let kind = RuleObjectDocument.Kind.allCases.first(where: { $0.root == path.first }) else { return }
            let depth = kind.typeNames.isEmpty ? 2 : 3
            guard path.count >= depth else { return }
            object = ObjectKey(kind: kind, type: depth == 3 ? path[1] : "", name: path[depth - 1])
            path.removeFirst(depth)
        }

        private static func children(of node: YAMLNode) -> [(name: String, start: SourcePosition, value: YAMLNode)] {
            if let entries = node.entries { return entries.map { ($0.name, $0.key.start, $0.value) } }
            return (node.items ?? []).enumerated().map { (String($0.offset), $0.element.start, $0.element) }
        }
    }
}

extension ControlError {
    /// The response has them as `problems`.
    package init(_ kind: Kind, _ message: String, problems: [FieldProblem]) {
        self.init(kind, message, details: ["problems": .array(problems.map(\.json))])
    }

    /// The same error, as that problem of a form.
    func with(_ problem: FieldProblem) -> ControlError {
        var error = self
        error.details["problems"] = [problem.json]
        return error
    }

    /// An error that names no field is one problem without a path.
    var problems: [JSONValue] { details["problems"]?.items ?? [FieldProblem(kind.rawValue, message).json] }
}
