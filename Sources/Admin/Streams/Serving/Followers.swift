import Broker
import Buffers
import Topics

/// The subscribers that get their messages from a stream's shared reader. Its owner locks it.
final class Followers {
    /// A subscriber with more unsent bytes reads for itself again, at its client's pace.
    private static let maxUnreleasedBytes = 256 << 10

    private var all: [Subscriber] = []
    private let index = TopicIndex<Subscriber>()
    private let builder = MessageBuilder()

    func add(_ subscriber: Subscriber) {
        all.append(subscriber)
        withBytes(subscriber.filter) { index.insert(subscriber, filter: $0) }
    }

    /// Removes the subscribers that are closed, that are slow, or that are elsewhere in a lane that is about to change.
    /// - Parameter now: milliseconds since 1970.
    /// - Returns: those that have to catch up.
    func removeStragglers(changing lanes: Set<StreamCursor.LaneID>, hasRows: Bool, now: Int64) -> [Subscriber] {
        let leaving = all.filter { subscriber in
            if hasRows, subscriber.unreleasedBytes > Self.maxUnreleasedBytes {
                subscriber.catchesUpAt = now
                return true
            }
            return subscriber.isClosed || subscriber.ownMarks.contains { lanes.contains($0.lane) }
        }
        guard !leaving.isEmpty else { return [] }
        let identifiers = Set(leaving.map(ObjectIdentifier.init))
        all.removeAll { identifiers.contains(ObjectIdentifier($0)) }
        for filter in Set(leaving.map { ByteString($0.filter) }) {
            _ = withBytes(filter.text) { index.remove(filter: $0) { identifiers.contains(ObjectIdentifier($0)) } }
        }
        return leaving.filter { !$0.isClosed }
    }

    /// Gives a row to those that want it. They share one message, unless their cursor or their state differs.
    /// - Parameter stalledSince: a node that is down may still deliver rows from this time on. The cursor of a subscriber that
    ///   begins later has to say so.
    func offer(_ line: Bytes, at cursor: StreamCursor, stalledSince: Int64, now: Int64) {
        guard !all.isEmpty, let row = builder.begin(line) else { return }
        var outcome: MessageBuilder.Outcome?
        var shared: StreamMessage?
        index.match(builder.topic.bytes) { element in
            let subscriber = element.pointee
            guard subscriber.wants(builder) else { return }
            let loaded = outcome ?? builder.load(row, now: now)
            outcome = loaded
            switch loaded {
            case .ready
            where subscriber.catchesUpAt == nil && subscriber.ownMarks.isEmpty && subscriber.since <= stalledSince:
                let message = shared ?? builder.message(at: cursor, isLive: true)
                shared = message
                subscriber.events.append(.message(message))
            case .ready:
                let message = builder.message(at: subscriber.cursor(at: cursor), isLive: subscriber.catchesUpAt == nil)
                subscriber.events.append(.message(message))
            case .unavailable(let gap): subscriber.events.append(.gap(gap))
            case .skipped: break
            }
        }
    }

    /// Ends a round of the shared reader.
    /// - Parameter gaps: those that it has found.
    func flush(at head: StreamHead, gaps: [StreamGap], hasNewMap: Bool, now: Int64) {
        for subscriber in all {
            for gap in gaps { subscriber.report(gap) }
            if hasNewMap { subscriber.adopt(head.map, now: now) }
            if !subscriber.noteCaughtUp(at: head), hasNewMap, subscriber.events.isEmpty {
                subscriber.events.append(.progress(cursor: subscriber.restingCursor(at: head)))
            }
            subscriber.flush()
        }
    }
}
