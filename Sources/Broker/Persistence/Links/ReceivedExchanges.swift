import Buffers
import DequeModule
import Storage

/// QoS 2 messages that clients of other nodes have sent and that this node has taken, for as long as they may come again: over
/// another shard, too, after their node was restarted, and over another node when it has died. [MQTT-4.3.3-10]
final class ReceivedExchanges: Sendable {
    /// Of nodes that were lost, the oldest go.
    private static let mostOrphans = 100_000
    /// What comes beyond that may come twice.
    private static let mostOpen = 1_000_000
    /// Milliseconds in which clients of a node that has died go on at another one.
    static let patience: Int64 = 60_000

    /// A message comes once for all who subscribe, and once more for each shared group, under a name of its own.
    private struct Copy: Hashable {
        var exchange: UInt64
        var id: MessageID
    }

    private struct Last {
        var id: MessageID
        /// Of topic and payload.
        var hash: UInt64
    }

    /// A message that its client has not released. The node that the client is on says so when it does, and lets it have the packet identifier
    /// back when that has been heard: what stands here is no earlier message by the same identifier.
    private struct Open {
        /// Of topic and payload.
        var hash: UInt64
        /// The node that it came over.
        var slot: Int
        /// Monotonic milliseconds, once that node has died.
        var until = Int64.max
    }

    private struct State {
        /// Clients use the name of an exchange again for the next message.
        var last: [UInt64: Last] = [:]
        var messages: Set<Copy> = []
        /// Their nodes were lost before they said that it is over.
        var orphans: Deque<(exchange: UInt64, id: MessageID)> = []
        /// By ``name(_:_:)``.
        var open: [UInt64: Open] = [:]
        /// When some of them are to be forgotten.
        var nextLook = Int64.max

        func isOpen(_ exchange: UInt64, _ hash: UInt64, now: Int64) -> Bool {
            open[exchange].map { $0.hash == hash && now < $0.until } ?? false
        }

        /// - Returns: false when the name stands for another message by now.
        mutating func forget(_ exchange: UInt64, _ id: MessageID) -> Bool {
            messages.remove(Copy(exchange: exchange, id: id))
            guard last[exchange]?.id == id else { return false }
            last[exchange] = nil
            return true
        }
    }

    private let state = Guarded(State())

    /// - Parameters:
    ///   - slot: the node that it comes from.
    ///   - now: monotonic milliseconds.
    /// - Returns: false when this node has the message already.
    func take(_ message: LinkMessage, from slot: Int, now: Int64) -> Bool {
        let (exchange, id) = (message.traits.exchange, message.id)
        let hash = RecoveredExchanges.hash(message.topic, message.payload)
        return state.withLock { state in
            let isNew = state.messages.insert(Copy(exchange: exchange, id: id)).inserted
            if !isNew, message.kept.contains(.repeated) { return false }
            let known = state.last.updateValue(Last(id: id, hash: hash), forKey: exchange)
            let name = message.openExchange
            let isOpen = name != 0 && state.isOpen(name, hash, now: now)
            if name != 0 {
                state.open[name] = state.open.count < Self.mostOpen ? Open(hash: hash, slot: slot) : nil
            }
            // Its client sends it again, and its node has given it another identity.
            return !(message.kept.contains(.resent) && (known?.hash == hash || isOpen))
        }
    }

    // MARK: Clients that go on at another node

    /// What all nodes call the exchange of a persistent session; never 0.
    /// - Parameter session: its queue, which bears the client identifier.
    static func name(_ session: StoredQueue, _ identifier: UInt16) -> UInt64 {
        let client = session.name.withUnsafeBytes { topicHash($0) }
        return ((client ^ UInt64(identifier)) &* 0x9E37_79B9_7F4A_7C15) | 1
    }

    /// Whether this node has a message by another one, over which its client sent it before.
    func isOpen(_ exchange: UInt64, _ message: MessageView, now: Int64) -> Bool {
        let hash = RecoveredExchanges.hash(message.topic, message.payload)
        return state.withLock { $0.isOpen(exchange, hash, now: now) }
    }

    /// The client has released the message, or it was not stored here.
    func release(_ exchange: UInt64) { state.withLock { _ = $0.open.removeValue(forKey: exchange) } }

    /// A node is lost. Its clients may have released messages there without word to this one, unless its process has ended. Those of nodes that
    /// were lost before are elsewhere by now.
    func nodeLost(_ slot: Int, hasEnded: Bool, now: Int64) {
        state.withLock { state in
            state.nextLook = now + Self.patience
            state.open = state.open.compactMapValues { open in
                guard open.slot == slot else { return open.until == .max ? open : nil }
                guard hasEnded else { return nil }
                return Open(hash: open.hash, slot: slot, until: min(open.until, now + Self.patience))
            }
        }
    }

    func timerTick(now: Int64) {
        state.withLock { state in
            guard now >= state.nextLook else { return }
            state.nextLook = .max
            state.open = state.open.filter { now < $0.value.until }
        }
    }

    // MARK: The end

    /// It will not come again.
    /// - Returns: false when the name stands for another message by now.
    func settle(_ exchange: UInt64, _ id: MessageID) -> Bool { state.withLock { $0.forget(exchange, id) } }

    /// Nobody will say that these are over until their node has sent them again.
    /// - Returns: exchanges that are forgotten instead.
    func orphan(_ exchanges: some Sequence<(exchange: UInt64, id: MessageID)>) -> [UInt64] {
        state.withLock { state in
            state.orphans.append(contentsOf: exchanges)
            var forgotten: [UInt64] = []
            while state.orphans.count > Self.mostOrphans, let oldest = state.orphans.popFirst() {
                if state.forget(oldest.exchange, oldest.id) { forgotten.append(oldest.exchange) }
            }
            return forgotten
        }
    }
}
