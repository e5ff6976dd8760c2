package import ConfigSchema
package import JSONTree

/// What the types of authenticators and of authorization sources have in common: an instance is an entry's options.
package protocol EntryType: Sendable {
    /// Declares the type's own keys.
    init(_ keys: KeySection)
    /// The paths of the node's files that it reads.
    var files: [String] { get }
    /// Finds what would stop it at the start, without opening a connection.
    func check(readFile: (String) -> [UInt8]?) throws
    /// The ``ChainMember/contentHash`` that it would have after a reload; nil also if the reload would fail.
    func contentHash(readFile: (String) -> [UInt8]?) -> UInt64?
}

extension EntryType {
    package var files: [String] { [] }
    package func check(readFile: (String) -> [UInt8]?) throws {}
    package func contentHash(readFile: (String) -> [UInt8]?) -> UInt64? { nil }
}

/// An enabled entry of `authentication` or `authorization.sources`.
package protocol EntrySettings: Sendable {
    associatedtype Options

    init(_ options: Options, shown: JSONValue, effective: JSONValue)
    var id: String { get }
    /// As it is written, without secrets.
    var shown: JSONValue { get }
    /// With its defaults and without secrets, the same however it is written.
    var effective: JSONValue { get }
    var files: [String] { get }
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

extension JSONValue {
    /// An entry as the API shows it.
    /// - Parameter secrets: the names of the keys that hold secrets.
    init(showing node: YAMLNode, secrets: Set<String>) {
        self = JSONValue(node.withoutSecrets.json.bytes) ?? [:]
        let hidden = JSONValue.string(YAMLNode.hiddenText)
        // These take no placeholders, so a `${` in them is part of the secret.
        for name in secrets where self[name] != nil { self[name] = hidden }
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
