import Topics

/// The types that a value may have, one for each declaration that its message may come under.
struct PossibleTypes {
    /// Why a path leads nowhere.
    struct Problem: Error {
        let message: String
        let hint: String?
        /// False where the schema allows members that it does not list.
        let isCertain: Bool
    }

    static let unknown = PossibleTypes([.any])

    private let types: [PayloadType]

    init(_ types: [PayloadType]) { self.types = types.isEmpty ? [.any] : types }

    /// The payloads of a statement's events. They are known if each topic filter lies within a declaration.
    init(topics: [RuleTopic], declarations: [PayloadDeclaration]) {
        self.init(
            topics.map { topic in
                guard case .filter(let filter) = topic else { return .any }
                let covering = declarations.first { $0.topics.contains { FilterRelation.isSubset(filter, of: $0) } }
                return covering?.type(under: filter) ?? .any
            })
    }

    /// The elements, for FOREACH.
    var elements: PossibleTypes {
        PossibleTypes(types.map { if case .array(let element) = $0 { element() } else { .any } })
    }

    /// The types at the end of a path. A step fails only if it fails in all types.
    /// - Parameter root: the path so far, for people.
    func following(_ steps: [Reference.Step], from root: String) throws(Problem) -> PossibleTypes {
        var current = types
        var path = root
        for step in steps {
            var next: [PayloadType] = []
            var problem: Problem?
            for type in current {
                do { next.append(try Self.take(step, in: type, at: path)) } catch {
                    if problem == nil || !error.isCertain { problem = error }
                }
            }
            if next.isEmpty, let problem { throw problem }
            // A type that allows unlisted members may hold anything further on.
            current = problem?.isCertain == false ? next + [.any] : next
            path += step.description
        }
        return PossibleTypes(current)
    }

    /// Why a comparison with this literal has the same result for every message, or always raises an error.
    /// - Parameter isEquality: false for an order, in which any text has its place.
    func problem(comparing path: String, with literal: StoredValue, isEquality: Bool) -> Problem? {
        let problems = types.map { Self.problem(comparing: path, of: $0, with: literal, isEquality: isEquality) }
        return problems.contains { $0 == nil } ? nil : problems[0]
    }

    private static func problem(
        comparing path: String, of type: PayloadType, with literal: StoredValue, isEquality: Bool
    )
        -> Problem?
    {
        switch (type, literal) {
        case (.enumeration(let names), .string(let bytes)) where isEquality:
            let name = String(decoding: bytes, as: UTF8.self)
            guard !names.contains(name) else { return nil }
            return Problem(
                message: "the enum of `\(path)` has no such value", hint: hint(for: name, among: names), isCertain: true
            )
        case (.enumeration(let names), .integer), (.enumeration(let names), .float):
            return Problem(
                message: "`\(path)` is the name of an enum value, not its number", hint: "it has " + list(names),
                isCertain: true)
        case (.object(_, let members, .forbidden), .integer), (.object(_, let members, .forbidden), .float):
            return Problem(
                message: "`\(path)` is an object, not a number",
                hint: "compare one of its fields: " + list(members.keys.sorted()), isCertain: true)
        default: return nil
        }
    }

    private static func take(_ step: Reference.Step, in type: PayloadType, at path: String) throws(Problem)
        -> PayloadType
    {
        switch (type, step) {
        case (.any, _): return .any
        case (.scalar(let kind), _):
            throw Problem(message: "`\(path)` is \(kind), and has no parts", hint: "write `\(path)`", isCertain: true)
        case (.enumeration, _): return try take(step, in: .scalar("an enum value"), at: path)
        case (.array, .key):
            let hint = "write `\(path)[1]\(step)` for its first element, or use FOREACH"
            throw Problem(message: "`\(path)` is an array, and has no fields", hint: hint, isCertain: true)
        case (.array(let element), _): return element()
        case (.object(let name, let members, let others), .key(let key)):
            if let member = members[key] { return member() }
            if case .any(let other) = others { return other() }
            let isClosed = if case .forbidden = others { true } else { false }
            guard isClosed || !members.isEmpty else { return .any }
            let subject = "`\(path)`" + (name.isEmpty ? "" : " (\(name))")
            throw Problem(
                message: isClosed
                    ? "\(subject) has no field `\(key)`" : "the schema of \(subject) does not list `\(key)`",
                hint: name == "google.protobuf.Struct"
                    ? "write `\(path).fields.\(key).number_value`, or `string_value` and the like"
                    : hint(for: key, among: members.keys.sorted()), isCertain: isClosed)
        case (.object, _):
            throw Problem(
                message: "`\(path)` is an object, not an array", hint: "name a field after a dot", isCertain: true)
        }
    }

    private static func hint(for key: String, among names: [String]) -> String? {
        // Generated code and protobuf's JSON write `batteryLevel` for `battery_level`.
        func plain(_ name: String) -> String { name.lowercased().filter { $0 != "_" } }
        if let same = names.first(where: { plain($0) == plain(key) }) { return "did you mean `\(same)`?" }
        return Suggestion.hint(for: key, among: names) ?? (names.isEmpty ? nil : "it has " + list(names))
    }

    private static func list(_ names: [String]) -> String {
        names.prefix(20).map { "`\($0)`" }.joined(separator: ", ") + (names.count > 20 ? ", …" : "")
    }
}
