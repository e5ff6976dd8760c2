package import Buffers
import Topics

extension CompiledRule {
    /// Whether FROM lets the event through. Broker statistics are left out, as with `rule_engine.ignore_sys_message`,
    /// whose default is true.
    /// - Parameter source: the id of a message's source; nil for any.
    package func listens(to event: EventName, topic: Bytes, source: String? = nil) -> Bool {
        if event == .messagePublish, topic.starts(with: "$SYS/".utf8) { return false }
        return topics.contains { entry in
            switch entry {
            case .event(let entry): return entry == event
            case .source(let id): return event == .bridgeMessage && source ?? id == id
            case .invalid: return false
            case .filter(let filter):
                guard event == .messagePublish else { return false }
                var filter = filter
                return filter.withUTF8 { TopicSyntax.matches(filter: Bytes($0), topic: topic) }
            }
        }
    }
}
