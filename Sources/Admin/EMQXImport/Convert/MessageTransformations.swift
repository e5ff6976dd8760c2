import EMQXSyntax
import RuleEngine
import Topics

/// EMQX's `message_transformation`, which Sluice lacks. Rules on its topics get other messages than in EMQX.
struct MessageTransformations {
    private let filters: [(name: String, filter: String)]

    init(_ context: ImportContext) {
        filters = Self.enabled(in: context.source["message_transformation"]).flatMap { transformation in
            (transformation["topics"]?.elements ?? []).filter { topic in
                Array(topic.text.utf8).withUnsafeBytes { TopicSyntax.isFilter($0) }
            }.map { (transformation["name"]?.text ?? "", $0.text) }
        }
    }

    static func enabled(in root: Setting?) -> [Setting] { root?["transformations"]?.elements.filter(\.isEnabled) ?? [] }

    /// The names of those that change messages before a rule with these topics gets them.
    func names(before topics: [RuleTopic]) -> [String] {
        var names: Set<String> = []
        for case .filter(let filter) in topics {
            names.formUnion(filters.filter { FilterRelation.overlap($0.filter, filter) }.map(\.name))
        }
        return names.sorted()
    }
}
