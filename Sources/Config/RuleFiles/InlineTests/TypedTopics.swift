package import RuleEngine

/// The binary formats of the topics that a rule or a transformation is tested or tried on.
package struct TypedTopics {
    package static let none = TypedTopics()

    private var catalog = PayloadCatalog.empty
    /// For a message without a topic: a declared one that FROM matches. Nil if there is none, or if FROM matches the default.
    package private(set) var sampleTopic: String?

    /// For the topics without a declaration.
    private var decoder: WrittenPayload?

    private init() {}

    package init(_ rule: CompiledRule) {
        catalog = rule.options.resources.payloads
        var filters: [String] = []
        for case .filter(let filter) in rule.topics { filters.append(filter) }
        guard !filters.contains(where: { RuleTopic.matches(filter: $0, topic: RuleTestInput.defaultTopic) }) else {
            return
        }
        let declared = rule.declarations.flatMap(\.topics)
        sampleTopic = filters.flatMap { filter in declared.compactMap { Self.topic(matching: filter, $0) } }.first
    }

    package init(_ transformation: MessageTransformation, in catalog: PayloadCatalog) {
        self.catalog = catalog
        sampleTopic = transformation.topics.lazy.compactMap { Self.topic(matching: $0, $0) }.first
        if case .binary(let codec) = transformation.decoder { decoder = WrittenPayload(codec) }
    }

    /// Nil unless the event has a payload, and its topic a binary format.
    package func format(of columns: [String: StoredValue]) -> WrittenPayload? {
        guard columns["payload"] != nil, case .string(let topic)? = columns["topic"] else { return nil }
        return format(ofTopic: topic)
    }

    package func format(ofTopic topic: [UInt8]) -> WrittenPayload? {
        topic.withUnsafeBytes { catalog.declaration(for: $0) }.flatMap { WrittenPayload($0) } ?? decoder
    }

    /// A topic that both filters match, with `1` where both have a wildcard.
    private static func topic(matching first: String, _ second: String) -> String? {
        let filters = [first, second].map { $0.split(separator: "/", omittingEmptySubsequences: false) }
        let count = filters.filter { $0.last != "#" }.map(\.count).min() ?? max(filters[0].count, filters[1].count)
        let topic = (0..<count).map { level in
            filters.compactMap { $0.dropFirst(level).first }.first { $0 != "+" && $0 != "#" } ?? "1"
        }.joined(separator: "/")
        return [first, second].allSatisfy { RuleTopic.matches(filter: $0, topic: topic) } ? topic : nil
    }
}
