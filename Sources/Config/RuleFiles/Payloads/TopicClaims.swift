import Buffers
package import ConfigSchema
import Glibc
import Topics

/// The topic filters of payload declarations, of which no two may match the same topic.
package struct TopicClaims: Sendable {
    private struct Claim {
        let name: String
        let filter: String
        /// All its topics begin with these bytes.
        let prefix: [UInt8]
        /// For messages.
        let place: String
    }

    /// Of one rule set. Each is compared with all others.
    static let maxFilters = 1000

    private var claims: [Claim] = []
    /// The ids of the declarations that may overlap these.
    private let exempt: Set<String>

    package init(exempting ids: Set<String> = []) { exempt = ids }

    /// Adds the declarations that another owner's files have active.
    /// - Parameter ids: as in ``RuleIndexEntry/id``.
    package mutating func add(_ ids: Set<String>, in sources: [SourceFile], of owner: String) {
        let documents = RuleDocuments(sources.filter { !AttachedData.isPart($0) })
        let variables = SharedVariables(documents)
        for entry in documents[.payload] where ids.contains(ResourceKind.payload.id(entry.name)) {
            add(entry.name, DeclarationReader.filters(of: entry, variables), owner: " of \(owner)")
        }
    }

    mutating func add(_ name: String, _ filters: [TopicFilterNode], owner: String = "") {
        claims += filters.map {
            Claim(
                name: name, filter: $0.text, prefix: Self.prefix(of: $0.text),
                place: "\(DefinitionOrigin($0.node))\(owner)")
        }
    }

    func without(_ names: Set<String>) -> TopicClaims {
        var rest = self
        rest.claims.removeAll { names.contains($0.name) }
        return rest
    }

    /// The error of a declaration that can match a topic which is claimed.
    func conflict(with declaration: DeclarationReader) -> ConfigProblem? {
        guard !exempt.contains(ResourceKind.payload.id(declaration.name)) else { return nil }
        for filter in declaration.filters {
            let prefix = Self.prefix(of: filter.text)
            let other = claims.first {
                // One prefix begins with the other. This runs for each pair of filters, and the module is not optimised.
                memcmp($0.prefix, prefix, min($0.prefix.count, prefix.count)) == 0
                    && FilterRelation.overlap($0.filter, filter.text)
            }
            guard let other else { continue }
            return filter.node.problem(
                .conflict,
                "\"\(filter.text)\" overlaps \"\(other.filter)\" of the payload declaration \"\(other.name)\" (\(other.place))",
                hint: "a topic has one format, so narrow one of the filters")
        }
        return nil
    }

    /// Without the slash before a wildcard, since `a/#` matches `a`.
    private static func prefix(of filter: String) -> [UInt8] {
        Array(filter.utf8.prefix { $0 != UInt8(ascii: "+") && $0 != UInt8(ascii: "#") }.dropLast())
    }
}

/// A valid filter over the topics of messages, with its place.
struct TopicFilterNode: Sendable {
    let text: String
    let node: YAMLNode

    /// What subscribers and publishers put before a topic. A message's own topic never has them.
    private static let prefixes = ["$share", "$queue", "$exclusive", "$delayed", "$events", "$bridges"]

    /// Nil after a report.
    fileprivate static func read(_ node: YAMLNode, _ context: inout ReadContext) -> TopicFilterNode? {
        guard let text = FieldType<String>.nonEmptyString.read(node, &context) else { return nil }
        if let prefix = prefixes.first(where: { text.hasPrefix($0 + "/") }) {
            context.report(
                node.problem(
                    .badValue, "no message has a topic that begins with \(prefix)/",
                    hint: "write the topic that subscribers see in the message"))
        } else if !Array(text.utf8).withUnsafeBytes({ TopicSyntax.isFilter($0) }) {
            context.report(
                node.problem(
                    .badValue, "\"\(text.prefix(100))\" is not a valid topic filter",
                    hint: "# must be the whole last level, and + must be a whole level"))
        } else {
            return TopicFilterNode(text: text, node: node)
        }
        return nil
    }
}

extension FieldType where Value == [TopicFilterNode] {
    /// One filter or a list of them, each once.
    static var payloadTopics: FieldType {
        let filter = FieldType<TopicFilterNode>("topic filters", show: { $0.text }, read: TopicFilterNode.read)
        let list = FieldType.list(filter.shaped(.scalar)).limited("1 to \(TopicClaims.maxFilters) topic filters") {
            (1...TopicClaims.maxFilters).contains($0.count)
        }
        return FieldType("a topic filter, or a list of them", show: list.show) { node, context in
            list.read(node, &context)?.uniqued { ByteString($0.text) }
        }.shaped(list.shape)
    }
}
