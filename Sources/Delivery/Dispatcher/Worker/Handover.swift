/// Decides what a worker does between one version of its action and the next, or before it ends. Times are parameters.
/// [ADR-0037]
struct Handover {
    enum Goal: Equatable {
        case deliver
        /// Deliver what there is without waiting, since it cannot be passed on as it is.
        case flush(ignoresPause: Bool)
        /// End the run and close the sink.
        case leave
    }

    /// Asked only during a change.
    struct Progress {
        let hasStore: () -> Bool
        let state: () -> (isEmpty: Bool, isStuck: Bool, isPaused: Bool, hasMemoryRows: Bool)
    }

    /// For rows that cannot be rendered again, such as a file's lines.
    private static let editFlush: Int64 = 5 * .second
    private static let removalFlush: Int64 = 30 * .second
    private static let lastWrites: Int64 = 2 * .second

    /// When the edit, removal or stop began.
    private var since: Int64?
    private var hasFlushed = false
    private var quiescingSince: Int64?
    /// When the goal changes by time alone.
    private(set) var deadline = Int64.max

    var isQuiescing: Bool { quiescingSince != nil }

    mutating func goal(
        for orders: WorkerControl.Orders, running version: SinkVersion, _ progress: @autoclosure () -> Progress,
        _ now: Int64
    ) -> Goal {
        deadline = .max
        guard orders.version !== version || orders.mode != .running || orders.stopAt != nil else {
            since = nil
            hasFlushed = false
            return .deliver
        }
        guard !hasFlushed else { return .leave }
        let progress = progress()
        let state = progress.state()
        let since = since ?? now
        self.since = since
        let isRowless = version.format.storage == .none
        let isStopping = orders.stopAt != nil && orders.mode == .running && orders.version === version
        let losesRows =
            isStopping
            ? state.hasMemoryRows
            : orders.mode == .removed && !(version.settings.storesRemovedRows && progress.hasStore())
        // The shards have ended, so a stored row would be sent again for its reply.
        let stopFlush: Int64 = version.definition.reply != nil && !losesRows ? 0 : .max
        let time =
            isStopping
            ? stopFlush
            : orders.mode == .removed && (isRowless || losesRows) ? Self.removalFlush : isRowless ? Self.editFlush : 0
        // The last writes need time to finish, or the next start would repeat them.
        let lastStart = orders.stopAt.map { losesRows ? $0 : $0 - min(Self.lastWrites, max(0, $0 - since) / 2) }
        let end = min(since.addingSaturating(time), lastStart ?? .max)
        hasFlushed =
            now >= end || state.isEmpty && (orders.isConfirmed || orders.stopAt != nil)
            || !losesRows && (state.isStuck || state.isPaused)
        guard !hasFlushed else { return .leave }
        deadline = end
        return .flush(ignoresPause: losesRows)
    }

    /// A cancelled write is sent again, so it gets time to finish unless the receiver may be the reason for the change. A planned
    /// move has that reason only if the receiver is unreachable.
    /// - Parameter isHandedOver: the next sender waits for this one.
    /// - Returns: when the writes that are still running are cancelled.
    mutating func quiesce(
        for orders: WorkerControl.Orders, running version: SinkVersion, _ receiver: ReceiverMonitor,
        isHandedOver: Bool, _ now: Int64
    ) -> Int64 {
        let start = quiescingSince ?? now
        quiescingSince = start
        let isPatient =
            isHandedOver && since == nil
            ? !receiver.isUnreachable
            : receiver.connection == .connected && orders.version.destination == version.destination
        return min(start + (isPatient ? 10 : 1) * .second, orders.stopAt ?? .max)
    }

    mutating func endQuiescing() { quiescingSince = nil }
}
