import Synchronization

/// How far a node's actions have come in their queues, so that a row can wait for a parent that another action has queued.
final class ServerProgress: Sendable {
    struct Writer: Hashable, Sendable {
        /// The database's URL.
        let origin: String
        let action: String
    }

    /// After it, an action that has stored nothing may be forgotten.
    private static let retention: Int64 = 60 * .second

    /// Of each action's last transfer: its oldest row's time in milliseconds since 1970, and its end in monotonic nanoseconds.
    private let latest = Mutex<[Writer: (rowTime: Int64, at: Int64)]>([:])

    func noteStored(by writer: Writer, rowTime: Int64, now: Int64) {
        latest.withLock { latest in
            if latest[writer] == nil { latest = latest.filter { now - $0.value.at < Self.retention } }
            latest[writer] = (rowTime, now)
        }
    }

    /// When another action for the same database last stored a row of that time or an earlier one.
    func lastStored(besides writer: Writer, upTo rowTime: Int64) -> Int64? {
        latest.withLock { latest in
            latest.filter { $0.key.origin == writer.origin && $0.key != writer && $0.value.rowTime <= rowTime }
                .values.map(\.at).max()
        }
    }
}
