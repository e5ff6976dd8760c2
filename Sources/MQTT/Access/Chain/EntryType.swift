import ConfigSchema
import JSONTree

/// What the types of authenticators and of authorization sources have in common: an instance is an entry's options.
protocol EntryType: Sendable {
    /// Declares the type's own keys.
    init(_ keys: KeySection)
    /// The paths of the node's files that it reads.
    var files: [String] { get }
    /// Finds what would stop it at the start, without opening a connection.
    func check(readFile: (String) -> [UInt8]?) throws
}

extension EntryType {
    var files: [String] { [] }
    func check(readFile: (String) -> [UInt8]?) throws {}
}

/// An enabled entry of `authentication` or `authorization.sources`.
protocol EntrySettings: Sendable {
    static var fieldType: FieldType<VariantValues> { get }
    /// The id of an entry that may be disabled.
    static func id(of node: YAMLNode) -> String
    /// Nil for a disabled entry.
    init?(_ entry: VariantValues)
    var id: String { get }
    /// As it is written, without secrets.
    var shown: JSONValue { get }
    var files: [String] { get }
}

extension EntrySettings {
    /// Reads an entry of the API. It holds its secrets itself, and nothing in it is interpolated.
    /// - Returns: nil settings for a disabled entry.
    static func read(_ definition: JSONValue) throws(AccessFailure) -> (id: String, settings: Self?) {
        let node = try YAMLNode(definition: definition)
        var context = ReadContext()
        guard let entry = fieldType.read(node, &context) else { throw AccessFailure(context.problems) }
        return (id(of: node), Self(entry))
    }

    /// What ``read(_:)`` finds, each with its place.
    static func problems(in definition: JSONValue) throws(AccessFailure) -> [ConfigProblem] {
        var context = ReadContext(path: ["definition"])
        _ = fieldType.read(try YAMLNode(definition: definition), &context)
        return context.problems.filter { $0.severity == .error }
    }
}

extension YAMLNode {
    init(definition: JSONValue) throws(AccessFailure) {
        let parsed = YAMLParser.parse(SourceFile(name: "request", text: definition.text))
        guard !parsed.problems.hasErrors, let node = parsed.documents.first else {
            throw AccessFailure(parsed.problems)
        }
        self = node
    }
}

extension AccessFailure {
    init(_ problems: [ConfigProblem]) {
        let errors = problems.filter { $0.severity == .error }.prefix(5)
        self.init(errors.map { $0.message + ($0.hint.map { "; \($0)" } ?? "") }.joined(separator: "\n"))
    }
}

/// The names of keys, from the fields of all types of entries.
enum EntryKeys {
    static let secrets = names { $0.isSecret }
    /// They decide who receives the secrets.
    static let destinations = names { $0.traits.contains(.destination) }

    private static func names(where isIncluded: (any ConfigField) -> Bool) -> Set<String> {
        let variants = AuthenticatorSettings.variants.map(\.fields) + SourceSettings.variants.map(\.fields)
        return Set(variants.flatMap(\.fields).filter(isIncluded).flatMap { [$0.name] + $0.aliases })
    }
}

extension JSONValue {
    /// An entry as the API shows it.
    init(showing node: YAMLNode) {
        self = JSONValue(node.withoutSecrets.json.bytes) ?? [:]
        let hidden = JSONValue.string(YAMLNode.hiddenText)
        // These take no placeholders, so a `${` in them is part of the secret.
        for name in EntryKeys.secrets where self[name] != nil { self[name] = hidden }
        if self["ssl"]?["keyfile"]?.string?.isPEM == true { self["ssl"]?["keyfile"] = hidden }
    }

    /// This entry, with the secrets of the stored one where it has their masks.
    func restoringSecrets(of stored: JSONValue?, shown: JSONValue?) throws(AccessFailure) -> JSONValue {
        if var members {
            for (name, value) in members {
                members[name] = try value.restoringSecrets(of: stored?[name], shown: shown?[name])
            }
            return .object(members)
        }
        guard string?.contains(YAMLNode.hiddenText) == true else { return self }
        guard self == shown, let stored else {
            throw AccessFailure(
                "a value contains \(YAMLNode.hiddenText), but no matching secret is stored for this address; send the secret"
            )
        }
        return stored
    }
}
