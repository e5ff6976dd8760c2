/// Decides when a node sends its commands to the leader: at most once per window while that combines them, and otherwise
/// at once. Times are monotonic milliseconds. [ADR-0042]
///
/// Clients that wait for each acknowledgement send nothing while their commands are delayed. So a delay counts as useful
/// only if commands still arrive in its second half, and useless delays pause the pacing.
struct CommitPacer {
    private static let maxScore = 8
    private static let penalty = 2
    private static let pausedWindows: Int64 = 50

    /// 0 sends everything at once.
    let window: Int64
    /// The urgency and the deadline of the unsent commands; nil without any.
    private(set) var pending: (urgency: Urgency, deadline: Int64)?
    /// The deadline of the next batch, if the last one was delayed: under steady load another follows.
    private(set) var expectedDeadline = Int64.min
    /// When the first of the pending ``Urgency/paced`` commands arrived.
    private var delayedAt: Int64?
    private var lastArrival = Int64.min / 2
    private var lastSend = Int64.min / 2
    private var pausedUntil = Int64.min
    private var score = 0

    init(window: Int64) { self.window = window }

    /// Records that commands have arrived.
    mutating func add(_ requested: Urgency, now: Int64) {
        var urgency = window == 0 ? .immediate : requested
        if urgency == .paced {
            let isSparse = now - exchange(&lastArrival, with: now) > window / 2
            if delayedAt == nil, isSparse || now < pausedUntil { urgency = .immediate }
        }
        let deadline =
            switch urgency {
            case .background: now + window
            case .paced: lastSend + window
            case .immediate: now
            }
        if urgency == .paced, delayedAt == nil, deadline > now { delayedAt = now }
        pending = (max(urgency, pending?.urgency ?? urgency), min(deadline, pending?.deadline ?? deadline))
    }

    /// Ends the delay of the pending commands, if it is over.
    /// - Returns: their urgency; nil if there are none, or if they wait.
    mutating func takeDue(now: Int64) -> Urgency? {
        guard let (urgency, deadline) = pending, deadline <= now else { return nil }
        if let delayedAt, urgency == .paced {
            let wasUseful = 2 * (lastArrival - delayedAt) >= deadline - delayedAt
            score = wasUseful ? min(Self.maxScore, score + 1) : max(-1, score - Self.penalty)
            if score < 0 { pausedUntil = now + Self.pausedWindows * window } else { expectedDeadline = now + window }
        }
        if urgency != .background { lastSend = now }
        pending = nil
        delayedAt = nil
        return urgency
    }
}
