package import ConfigSchema
import EMQXSyntax
package import JSONTree

/// An access list as a file: `rules:` with one rule an entry.
package enum AccessFile {
    /// - Throws: when it is not there, is empty, or has a rule that can't be understood: an access list that says nothing
    ///   is a mistake, not an open door. [CVE-2018-12550]
    static func read(_ path: String, with readFile: (String) throws(AccessFailure) -> [UInt8]?) throws(AccessFailure)
        -> AccessRules
    {
        guard let bytes = try readFile(path) else { throw AccessFailure("the access list \(path) is missing") }
        return try rules(in: SourceFile(name: path, bytes: bytes))
    }

    /// - Parameter source: YAML, or EMQX's `acl.conf`.
    static func rules(in source: SourceFile) throws(AccessFailure) -> AccessRules {
        guard !ErlangTerm.isAccessList(source) else { return try ErlangAccessList.rules(in: source) }
        let path = source.name
        let parsed = YAMLParser.parse(source)
        if let problem = parsed.problems.first(where: { $0.severity == .error }) {
            throw AccessFailure("the access list: \(problem.headline)\(source.formatHint.map { "; \($0)" } ?? "")")
        }
        guard parsed.documents.count == 1, let root = parsed.documents.first,
            let list = root.items == nil ? root["rules"] : root
        else { throw AccessFailure("the access list \(path) has no \"rules\"") }
        return try rules(list, name: path)
    }

    /// - Parameter name: what a problem's place begins with.
    package static func rules(_ list: YAMLNode, name: String) throws(AccessFailure) -> AccessRules {
        guard let items = list.items, !items.isEmpty else {
            throw AccessFailure("the access list \(name) has no rules")
        }
        var rules: [AccessRule] = []
        for item in items {
            do throws(AccessRuleError) {
                guard let json = json(ofRule: item) else { throw AccessRuleError("it cannot be read") }
                rules.append(try AccessRule(json))
            } catch {
                throw AccessFailure(
                    "\(item.source.name):\(item.start.line):\(item.start.column): invalid rule: \(error)")
            }
        }
        return AccessRules(rules)
    }

    /// A YAML rule as JSON. Names and topics keep their spelling: `username: 007` is not the user `7`.
    package static func json(ofRule node: YAMLNode) -> JSONValue? { JSONValue(node.quotingNumbers.json.bytes) }
}

extension YAMLNode {
    fileprivate var quotingNumbers: YAMLNode {
        var node = self
        switch content {
        case .scalar:
            switch scalar {
            case .int, .bigInteger, .float: node.style = .doubleQuoted
            default: break
            }
        case .sequence(let items): node.content = .sequence(items.map(\.quotingNumbers))
        case .mapping(let entries):
            node.content = .mapping(
                entries.map { entry in
                    let takesNumbers = entry.name == "qos" || entry.name == "retain"
                    return takesNumbers ? entry : YAMLEntry(key: entry.key, value: entry.value.quotingNumbers)
                })
        }
        return node
    }
}
