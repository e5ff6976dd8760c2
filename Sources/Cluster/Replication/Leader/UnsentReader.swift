import Buffers
import DequeModule
import Sessions
import Storage

/// Answers ``UnsentRequest``s, one at a time and no faster than the other members have room. Confined to the log's turns.
struct UnsentReader {
    private static let maxMessages = 256
    /// Milliseconds between answers, in which the holder passes the messages on.
    private static let interval: Int64 = 50
    /// The same if only members without a persistent session are online, whose queues the leader does not know.
    private static let blindInterval: Int64 = 500

    private let machine: SessionMachine
    private let reader: StoreReader
    /// Epochs in the order of their requests. A session has one request, so the sessions bound both.
    private var order: Deque<UInt64> = []
    private var requests: [UInt64: UnsentRequest] = [:]
    private var nextAnswer: Int64 = 0

    init(_ machine: SessionMachine) {
        self.machine = machine
        reader = StoreReader(machine.store)
    }

    mutating func add(_ request: UnsentRequest) {
        if requests.updateValue(request, forKey: request.epoch) == nil { order.append(request.epoch) }
    }

    /// Follows the store's commit. Reads from the disk.
    mutating func answer(_ nodes: [UInt64: NodeConnection], now: Int64) {
        while now >= nextAnswer, let request = order.popFirst().flatMap({ requests.removeValue(forKey: $0) }) {
            guard let session = machine.session(epoch: request.epoch), let node = nodes[session.run] else { continue }
            let longest = machine.onlinePeers(of: session).map(\.queue.count).max()
            let limit = Int(request.maxMessages)
            let room = min(Self.maxMessages, max(1, limit / 4), max(1, limit / 2) - (longest ?? 0))
            let (next, count) = send(room, of: session, request, to: node)
            node.add(.unsentEnd(epoch: request.epoch, token: request.token, next: next), for: session.status.shard)
            if count > 0 { nextAnswer = now + (longest == nil ? Self.blindInterval : Self.interval) }
        }
    }

    /// - Returns: where the next request begins, and the number of messages that were read.
    private func send(
        _ room: Int, of session: SessionState, _ request: UnsentRequest, to node: NodeConnection
    ) -> (next: UInt64, count: Int) {
        let queue = session.queue
        // A group's message has an extended note.
        guard
            let first = (queue.count(below: request.position)..<queue.count).first(where: { queue[$0].note.isExtended })
        else { return (.max, 0) }
        guard let stored = session.stored, !session.status.isOnline, room > 0, !node.isCongested else {
            return (request.position, 0)
        }
        var count = 0
        let outcome = reader.read(stored, from: queue[first].position, limit: room) { message in
            let note = QueueNote(rawValue: message.note)
            count += 1
            guard note.isExtended else { return true }
            node.add(body: message.body, number: 0, for: session.status.shard)
            node.add(
                .unsent(epoch: request.epoch, token: request.token, position: message.position, note),
                for: session.status.shard)
            return !node.isCongested
        }
        return switch outcome {
        case .end: (.max, count)
        case .more(let next), .pending(let next), .failed(let next, _): (next, count)
        case .damaged(let position): (position + 1, count)
        }
    }
}
