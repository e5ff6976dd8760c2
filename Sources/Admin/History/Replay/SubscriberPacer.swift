import Broker
import Control

/// Keeps a replay that publishes from filling its subscribers' queues on any node, and counts what they drop nevertheless.
/// Confined to the replay's thread.
struct SubscriberPacer {
    struct Request: ControlMessage {
        /// Of the messages that were sent last, and of those to be sent next.
        var sent: [String]
        var next: [String]
    }

    static let here = ControlOperation<Request, SubscriberQueues>.query("replay.subscribers", .administer) {
        plane, _, request in
        try SubscriberQueues(plane.node, sent: request.sent, next: request.next)
    }.with(peerTimeout: .seconds(2))

    /// A subscriber that reads nothing for so long no longer holds up the replay.
    private static let stallTimeout = Duration.seconds(10)

    /// By client id.
    private(set) var dropped: [String: Int] = [:]
    private let plane: ControlPlane
    private var sent: [String] = []
    /// By node and client id, the session's drops at the last poll.
    private var known: [[String]: Int] = [:]
    /// By client id, its queue and since when that has been full without getting shorter.
    private var blockers: [String: (queued: Int, since: ContinuousClock.Instant)] = [:]

    init(_ plane: ControlPlane) { self.plane = plane }

    var hasSent: Bool { !sent.isEmpty }
    var totalDropped: Int { dropped.values.reduce(0, +) }

    /// - Returns: how many of the leading messages may be sent. The caller sends them.
    mutating func room(for messages: [(topic: String, bytes: Int)]) throws(ControlError) -> Int {
        let size = (messages.map { $0.topic.utf8.count + $0.bytes }.max() ?? 0) + 256
        var room = messages.count
        let earlier = exchange(&blockers, with: [:])
        for queues in try poll(next: messages.map(\.topic)) {
            // The other half is for live traffic, and for messages that are on their way.
            let share = max(1, min(queues.maxMessages, queues.maxBytes / size) / 2)
            room = min(room, share)
            for subscriber in queues.subscribers where subscriber.isConnected && subscriber.getsNext {
                if subscriber.queued >= share {
                    let since =
                        earlier[subscriber.clientID].flatMap { subscriber.queued >= $0.queued ? $0.since : nil } ?? .now
                    blockers[subscriber.clientID] = (subscriber.queued, since)
                    guard .now - since < Self.stallTimeout else { continue }
                }
                room = min(room, max(0, share - subscriber.queued))
            }
        }
        // A subscriber of other topics stays known as stalled.
        blockers.merge(earlier.filter { .now - $0.value.since >= Self.stallTimeout }) { current, _ in current }
        if room > 0 { sent = messages.prefix(room).map(\.topic) }
        return room
    }

    /// Counts the drops of the last messages.
    mutating func finish() throws(ControlError) { if !sent.isEmpty { _ = try poll(next: []) } }

    private mutating func poll(next: [String]) throws(ControlError) -> [SubscriberQueues] {
        let request = Request(sent: Array(Set(sent)), next: Array(Set(next)))
        let gathered = try plane.gather(Self.here, request, as: .local("replay")).requiringAnswer()
        for answer in gathered.answers {
            for subscriber in answer.value.subscribers where subscriber.dropped > 0 {
                // One that got the last messages was polled before them, and is listed as soon as it has any drop.
                let before = known.updateValue(subscriber.dropped, forKey: [answer.node, subscriber.clientID]) ?? 0
                if subscriber.gotSent, subscriber.dropped > before {
                    dropped[subscriber.clientID, default: 0] += subscriber.dropped - before
                }
            }
        }
        return gathered.values
    }
}
