import Buffers
import Topics

/// One entry of FROM.
package enum RuleTopic: Hashable, Sendable {
    /// Publishes to topics that match.
    case filter(String)
    /// Text that is not a topic filter. It matches nothing.
    case invalid(String)
    case event(EventName)
    /// The messages of a source, by its id: `mqtt:name`.
    case source(String)

    package static let sourcePrefix = "$bridges/"

    /// The event whose columns it gives.
    package var event: EventName {
        switch self {
        case .filter, .invalid: .messagePublish
        case .event(let event): event
        case .source: .bridgeMessage
        }
    }
}

extension RuleTopic {
    /// What an entry of FROM stands for, and what there is to say about it.
    ///
    /// Differs from EMQX: an unknown event and wildcards over `$events/` have a meaning or a message.
    static func resolve(_ topic: Topic) -> (topics: [RuleTopic], diagnostic: Diagnostic?) {
        let text = topic.text
        if text == "$bridges" || text.hasPrefix(sourcePrefix) {
            let id = text.dropFirst(sourcePrefix.count)
            if id.wholeMatch(of: /mqtt:[A-Za-z0-9_-]+/) != nil { return ([.source(String(id))], nil) }
            let problem = "`\(text)` does not name an MQTT source"
            return ([], Diagnostic(.bridgeTopic, topic.span, problem, hint: "write $bridges/mqtt:<name>"))
        }
        if text.hasPrefix("$events/") { return resolveEvent(text, topic.span) }
        let isValid = bytes(of: text, TopicSyntax.isFilter)
        let entry: RuleTopic = isValid ? .filter(text) : .invalid(text)
        if let inner = filter(behindPrefixOf: text) {
            let problem = "`\(text)` is subscription syntax, not a message topic"
            return ([entry], Diagnostic(.neverMatches, topic.span, problem, hint: "FROM \"\(inner)\""))
        }
        if let lookalike = LookalikeFilter.diagnostic(text, topic.span, quote: "\"") {
            return ([entry], lookalike)
        }
        guard isValid else {
            let hint = "`#` must be the whole last level, and `+` must be a whole level"
            let problem = "`\(text)` is not a valid topic filter and matches nothing"
            return ([entry], Diagnostic(.neverMatches, topic.span, problem, hint: hint))
        }
        return ([entry], likeEvent(topic))
    }

    /// What is subscribed to by way of `$share/group/…` and the like; nil for any other filter.
    private static func filter(behindPrefixOf text: String) -> Substring? {
        let levels = text.split(separator: "/", maxSplits: 2, omittingEmptySubsequences: false)
        switch levels.first {
        case "$share" where levels.count == 3: return levels[2]
        case "$queue" where levels.count > 1, "$exclusive" where levels.count > 1:
            return text.dropFirst(levels[0].count + 1)
        default: return nil
        }
    }

    /// `$event/client_connected` and `client_connected` are filters of publishes, and hardly meant so.
    private static func likeEvent(_ topic: Topic) -> Diagnostic? {
        var names: [String] { EventName.byTopic.keys.sorted() }
        let isName = topic.text.contains("_") && !topic.text.contains("/")
        let meant =
            EventName.byTopic["$events/\(topic.text)"] != nil
            ? "$events/\(topic.text)"
            : topic.text.lowercased().hasPrefix("$event") || topic.text.hasPrefix("events/") || isName
                ? Suggestion.nearest(to: isName ? "$events/\(topic.text)" : topic.text, among: names) : nil
        return meant.map {
            Diagnostic(
                .eventLikeTopic, topic.span, "`\(topic.text)` is a topic filter, not an event",
                hint: "did you mean `\($0)`?")
        }
    }

    private static func resolveEvent(_ text: String, _ span: Range<Int>) -> (
        topics: [RuleTopic], diagnostic: Diagnostic?
    ) {
        if let event = EventName.named(topic: text) { return ([.event(event)], nil) }
        guard bytes(of: text, TopicSyntax.isFilter) else {
            let hint = "`#` must be the whole last level, and `+` must be a whole level"
            return ([], Diagnostic(.unknownEvent, span, "`\(text)` is not a valid topic filter", hint: hint))
        }
        let events = EventName.matching(filter: text)
        if !events.isEmpty { return (events.map(RuleTopic.event), nil) }
        return ([], absence(of: text, span))
    }

    /// Why no event goes by this name or filter.
    private static func absence(of text: String, _ span: Range<Int>) -> Diagnostic {
        if publishTopics.contains(text) {
            let problem = "`\(text)`: published messages are selected by topic"
            return Diagnostic(.unknownEvent, span, problem, hint: "FROM \"t/#\"")
        }
        guard bytes(of: text, TopicSyntax.hasWildcard) else {
            let hint = Suggestion.hint(for: text, among: EventName.byTopic.keys.sorted())
            return Diagnostic(.unknownEvent, span, "there is no event `\(text)`", hint: hint)
        }
        let hint = "events are under `$events/client/`, `message/`, `session/`, `auth/` and `sys/`"
        return Diagnostic(.unknownEvent, span, "no event matches `\(text)`", hint: hint)
    }

    private static func bytes(of text: String, _ check: (Bytes) -> Bool) -> Bool {
        var text = text
        return text.withUTF8 { check(Bytes($0)) }
    }

    /// The events that a person means: by name (`client.connected`), or as FROM writes them, in either spelling, with
    /// wildcards, and also without `$events/` in front. A publish goes by its name as well, which FROM does not take.
    package static func events(meantBy text: String) -> [EventName] {
        if let event = EventName(rawValue: text) { return [event] }
        let topic = text.hasPrefix("$events/") ? text : "$events/\(text)"
        if publishTopics.contains(topic) { return [.messagePublish] }
        guard bytes(of: topic, TopicSyntax.isFilter) else { return [] }
        let all = EventName.matching(filter: topic)
        // What FROM leaves out, since it chooses a publish by its topic.
        let takesPublish = publishTopics.contains { matches(filter: topic, topic: $0) }
        return takesPublish ? [.messagePublish] + all.filter { $0 != .messagePublish } : all
    }

    private static let publishTopics = ["$events/message_publish", "$events/message/publish"]

    /// Whether the filter takes the topic.
    package static func matches(filter: String, topic: String) -> Bool {
        bytes(of: filter) { filter in bytes(of: topic) { TopicSyntax.matches(filter: filter, topic: $0) } }
    }
}
