import ConfigSchema

/// A running source. Rules on this node decide at once; a remote source answers later.
package enum AuthorizationSource: Sendable {
    case file(AccessRules)
    case builtIn(BuiltInRules)
    case remote(any RemoteAuthorizer)

    /// Nil unless it is an access list.
    var rules: AccessRules? { if case .file(let rules) = self { rules } else { nil } }
}

package enum RemoteOpinion: Sendable {
    case allows, denies, none
    /// No answer, or one that says to try again: denies this request and is not cached.
    case fails
}

package protocol RemoteAuthorizer: ChainMember {
    var source: AccessSource { get }
    /// The questions that it handles at once. Others are queued, and their timeouts run meanwhile.
    var poolSize: Int { get }
    /// - Parameter done: called once, on any thread, within the source's timeout.
    func authorize(
        _ client: ClientAccess, _ question: AccessQuestion, _ done: @escaping @Sendable (RemoteOpinion) -> Void)
    /// The ``ChainMember/rowProblem``, if this question has met it.
    func rowProblem(_ client: ClientAccess, _ question: AccessQuestion) -> String?
}

extension RemoteAuthorizer {
    package func rowProblem(_ client: ClientAccess, _ question: AccessQuestion) -> String? { nil }
}

struct FileSourceOptions: SourceType {
    static let name = "file"

    private let path: String?
    private let rules: YAMLNode?
    private let allowsDollar: Bool

    init(_ keys: KeySection) {
        let path = Field("path", .nonEmptyString, doc: "A YAML file with \"rules\", or EMQX's `acl.conf`.")
        let rules = Field(
            "rules", FieldType<YAMLNode>.any, doc: "Inline rules: a list, or the text of an `acl.conf`."
        ).with(.prominent, .multiline)
        keys.check { values, context in
            if (values[path] == nil) == (values[rules] == nil) {
                context.report(values.node.problem(.missingKey, "a file source needs either \"path\" or \"rules\""))
            }
        }
        self.path = keys.declare(path)
        self.rules = keys.declare(rules, emqx: .absent)
        allowsDollar = keys.declare(
            "match_dollar", .bool, default: false, emqx: .absent,
            doc: "Whether a leading `+` or `#` in an `acl.conf` rule that allows also matches `$SYS/…`.")
    }

    var files: [String] { path.map { [$0] } ?? [] }

    func check(readFile: (String) -> [UInt8]?) throws { _ = try read { readFile($0) } }

    func contentHash(readFile: (String) -> [UInt8]?) -> UInt64? { (try? read { readFile($0) })?.contentHash }

    func make(_ resources: AccessResources) throws(AccessFailure) -> AuthorizationSource {
        .file(try read(SecretFile.read))
    }

    /// - Parameter readFile: returns nil for a missing file.
    func read(_ readFile: (String) throws(AccessFailure) -> [UInt8]?) throws(AccessFailure) -> AccessRules {
        var list = try parse(readFile).rules
        for index in list.indices where allowsDollar { list[index].inheritsDollar = false }
        return AccessRules(list)
    }

    private func parse(_ readFile: (String) throws(AccessFailure) -> [UInt8]?) throws(AccessFailure) -> AccessRules {
        guard let rules else { return try AccessFile.read(path ?? "", with: readFile) }
        guard let text = rules.text else { return try AccessFile.rules(rules, name: "authorization.sources") }
        return try AccessFile.rules(in: SourceFile(name: "rules", text: text))
    }
}

struct BuiltInSourceOptions: SourceType {
    static let name = "built_in_database"

    init(_ keys: KeySection) {
        keys.accept(IgnoredField("max_rules", because: "the number of rules is not limited per client"))
    }

    func make(_ resources: AccessResources) -> AuthorizationSource { .builtIn(resources.rules) }
}
