import Buffers
import Redis
import RowQueue

/// Waits until the replicas have all that a connection has written. Redis replicates after it has answered, so a failover would
/// otherwise lose confirmed rows. Confined to the sink's thread.
///
/// While a replica lags, transfers fail, so that the action shows it. Their rows are remembered and only `WAIT` is repeated, so
/// none is duplicated. That ends when it catches up, when the sentinels declare it down, or when they name another primary.
final class ReplicaWait {
    /// The milliseconds of lag after which transfers fail.
    private static let maxLag: Int64 = 3000
    /// At most this many remembered rows are kept that have not come again, as after `actions skip`.
    private static let maxLeftOver = 65_535

    /// Why the last wait has failed. No further row is sent meanwhile.
    private(set) var lag: String?
    /// The rows of failed transfers that the primary has. Once there is no ``lag``, the replicas have them too.
    /// True for a row without effect.
    private var written: [DeliveryID: Bool] = [:]
    /// Of one `WAIT`, in milliseconds.
    private let timeout: Int64
    private let setAlarm: (String?) -> Void
    private var alarm: String?
    /// The replicas that the running `WAIT` asks for, and when the first one was sent.
    private var pending: (replicas: Int, since: Int64)?

    /// - Parameter setAlarm: says that rows are confirmed without a replica; with nil, ends that.
    init(timeout: Int64, setAlarm: @escaping (String?) -> Void) {
        self.timeout = timeout
        self.setAlarm = setAlarm
    }

    deinit { report(nil) }

    /// The connection has ended, and the next one may reach another primary.
    func cancel() {
        pending = nil
        if lag.take() != nil { written = [:] }
    }

    /// - Parameter rows: of the transfer that fails for the ``lag``.
    func remember(_ rows: [(row: Int, isUnaffected: Bool)], of transfer: Transfer) {
        if written.count > Self.maxLeftOver { written = [:] }
        for (row, isUnaffected) in rows { written[transfer.rows[row].id] = isUnaffected }
    }

    /// - Returns: whether the transfer has any of the remembered rows.
    func confirmRemembered(in transfer: Transfer) -> Bool {
        assert(lag == nil, "The replicas have the rows.")
        guard !written.isEmpty else { return false }
        let count = written.count
        for (row, frame) in transfer.rows.enumerated() {
            guard let isUnaffected = written.removeValue(forKey: frame.id) else { continue }
            transfer.confirm(row, isUnaffected: isUnaffected)
        }
        return written.count < count
    }

    /// - Parameter replicas: see ``RedisPrimary/replicas``.
    /// - Returns: whether the wait has ended, with or without a ``lag``.
    func advance(on link: RedisLink, replicas: Int?) throws(RedisError) -> Bool {
        while true {
            if let (wanted, since) = pending {
                guard let reply = try link.nextReply() else { return false }
                if let refusal = reply.refusal { return try end(refusal, link) }
                guard reply.number < wanted else { return end() }
                guard lag == nil, MonotonicClock.milliseconds - since < Self.maxLag else {
                    return end(
                        lag: "only \(reply.number) of \(wanted) replicas acknowledge the writes of the primary "
                            + "\(link.address); check the replicas and the sentinels, or set wait_for_replicas: false")
                }
            }
            let wanted = replicas ?? 1
            guard wanted > 0 else {
                return end(
                    alarm: "the primary \(link.address) has no working replica that Sentinel could promote, so a "
                        + "failover can lose rows; start a replica, or set wait_for_replicas: false")
            }
            pending = (wanted, pending?.since ?? MonotonicClock.milliseconds)
            try link.send("WAIT", "\(wanted)", "\(timeout)")
        }
    }

    /// The rows are stored, so failing them for a missing permission would only repeat them.
    private func end(_ refusal: RedisRefusal, _ link: RedisLink) throws(RedisError) -> Bool {
        guard refusal.cause == .command else {
            throw RedisError(.connection, "\(link.address) has refused WAIT: \(refusal.message)")
        }
        return end(
            alarm: "the primary \(link.address) refuses WAIT (\(refusal.summary ?? refusal.code)), so a failover can "
                + "lose rows; allow the user +wait, or set wait_for_replicas: false")
    }

    private func end(alarm: String? = nil, lag: String? = nil) -> Bool {
        self.lag = lag
        pending = nil
        report(alarm)
        return true
    }

    private func report(_ message: String?) {
        if exchange(&alarm, with: message) != message { setAlarm(message) }
    }
}
