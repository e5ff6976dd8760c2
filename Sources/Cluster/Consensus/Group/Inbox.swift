import Buffers
import Storage

struct Proposal: Sendable {
    let command: [UInt8]
    let completion: @Sendable (Result<[UInt8], ProposalError>) -> Void
}

/// What a group's next turn has to handle.
enum GroupEvent: Sendable {
    case proposal(Proposal)
    case message([UInt8], from: UInt64, name: String)
    case change(MembershipChange, @Sendable (Result<Void, ProposalError>) -> Void)
    case logWritten(StorageError?)
    case snapshotWritten(StorageError?)
    case snapshotRead(Result<RaftSnapshot?, StorageError>)
    case cacheWritten(StorageError?)

    /// Whether it costs less than the wake-up of a thread.
    var isCheap: Bool {
        switch self {
        case .proposal(let proposal): proposal.command.count < 64 << 10
        case .message(let bytes, _, _): bytes.count < 64 << 10
        default: false
        }
    }
}

/// The bounded queue of a group's events, and the right to run its turns, which one thread has at a time.
///
/// `@unchecked Sendable`: all variables are under `lock`.
final class Inbox: @unchecked Sendable {
    /// Further messages are dropped, and Raft repeats them.
    private static let maxMessageBytes = 64 << 20

    private let configuration: RaftConfiguration
    private let lock = Monitor()
    private var events: [GroupEvent] = []
    private var messageBytes = 0
    /// Proposals that are not in an entry yet.
    private var proposals = (count: 0, bytes: 0)
    private var isOpen = false
    private var isTurning = false
    /// When a turn is due without an event.
    private var deadline: Int64 = 0
    /// When each waiting thread wakes by itself.
    private var sleepers: [Int64] = []

    init(_ configuration: RaftConfiguration) { self.configuration = configuration }

    func open() { lock.withLock { isOpen = true } }

    /// Refuses further events, and ends the waits for a turn.
    /// - Returns: the events that no turn has taken.
    func close() -> [GroupEvent] {
        lock.withLock {
            isOpen = false
            lock.wakeAll()
            return exchange(&events, with: [])
        }
    }

    /// - Parameter wakes: false for a thread that asks for a turn next.
    /// - Returns: why the event was refused.
    @discardableResult
    func add(_ event: GroupEvent, wakes: Bool = true) -> ProposalError? {
        var isFirst = false
        let refusal = lock.withLock { () -> ProposalError? in
            guard isOpen else { return .refused("the node is stopping") }
            guard admit(event) else { return .refused("too many proposals are pending") }
            isFirst = events.isEmpty && !isTurning
            events.append(event)
            return nil
        }
        if wakes, isFirst { lock.wakeOne() }
        return refusal
    }

    private func admit(_ event: GroupEvent) -> Bool {
        switch event {
        case .proposal(let proposal):
            let bytes = proposals.bytes + proposal.command.count
            guard proposals.count < configuration.queuedCommands,
                bytes <= configuration.queuedBytes || proposals.bytes == 0
            else { return false }
            proposals = (proposals.count + 1, bytes)
        case .message(let message, _, _):
            guard messageBytes < Self.maxMessageBytes else { return false }
            messageBytes += message.count
        default: break
        }
        return true
    }

    /// These proposals have left the queue.
    func release(proposals count: Int, bytes: Int) {
        lock.withLock { proposals = (proposals.count - count, proposals.bytes - bytes) }
    }

    /// Takes the right to run a turn, once one is due.
    /// - Returns: the turn's events; nil if the inbox is closed, or if none is due and `waits` is false.
    func beginTurn(waits: Bool) -> [GroupEvent]? {
        lock.withLock {
            while isOpen {
                let now = configuration.runtime.now
                if !isTurning, !events.isEmpty || deadline <= now {
                    isTurning = true
                    return takeEvents()
                }
                guard waits else { break }
                let end = deadline > now ? deadline : now + Int64(configuration.heartbeatMilliseconds)
                sleepers.append(end)
                lock.wait(milliseconds: end - now)
                if let index = sleepers.firstIndex(of: end) { sleepers.remove(at: index) }
            }
            return nil
        }
    }

    /// Takes the right to run a turn if it is free. The events that `body` adds then wake no thread.
    /// - Returns: the turn's events, which are none unless all are cheap; nil without the right.
    func beginInlineTurn(after body: () -> Void) -> [GroupEvent]? {
        let hasTurn = lock.withLock { isOpen && !exchange(&isTurning, with: true) }
        body()
        return hasTurn ? lock.withLock { events.allSatisfy(\.isCheap) ? takeEvents() : [] } : nil
    }

    private func takeEvents() -> [GroupEvent] {
        messageBytes = 0
        return exchange(&events, with: [])
    }

    /// - Parameter leaves: the calling thread has other work, so another one has to run the next turn.
    func endTurn(next: Int64, leaves: Bool) {
        let wakes = lock.withLock {
            isTurning = false
            deadline = next
            return !isOpen || leaves && (!events.isEmpty || sleepers.allSatisfy { $0 > next })
        }
        if wakes { lock.wakeOne() }
    }

    /// Waits for an inline turn to end. The inbox must be closed, and its threads must have ended.
    func waitForInlineTurn() { lock.withLock { while isTurning { lock.wait() } } }
}
