import Buffers
import Redis

/// Waits until the replicas that Sentinel could promote have all that a connection has written. Redis replicates after it has
/// answered, so a failover would otherwise lose confirmed rows. Confined to the sink's thread.
///
/// While a replica lags, only `WAIT` is repeated, so no row is duplicated. That ends when it catches up, when the sentinels
/// declare it down, or when they name another primary.
final class ReplicaWait {
    /// The milliseconds of lag after which the alarm is raised.
    private static let maxLag: Int64 = 3000

    /// Of one `WAIT`, in milliseconds.
    private let timeout: Int64
    private let setAlarm: (String?) -> Void
    private var alarm: String?
    /// The replicas that the running `WAIT` asks for, and when the first one was sent.
    private var pending: (replicas: Int, since: Int64)?

    /// - Parameter setAlarm: with nil, ends it.
    init(timeout: Int64, setAlarm: @escaping (String?) -> Void) {
        self.timeout = timeout
        self.setAlarm = setAlarm
    }

    deinit { report(nil) }

    func cancel() { pending = nil }

    /// - Parameter replicas: see ``RedisPrimary/replicas``.
    /// - Returns: whether the wait has ended.
    func advance(on link: RedisLink, replicas: Int?) throws(RedisError) -> Bool {
        while true {
            if let (wanted, since) = pending {
                guard let reply = try link.nextReply() else { return false }
                if let refusal = reply.refusal { return try end(refusal, link) }
                guard reply.number < wanted else { return end(alarm: nil) }
                if MonotonicClock.milliseconds - since >= Self.maxLag {
                    report(
                        "a replica of the primary \(link.address) does not acknowledge its writes, so rows stay queued; "
                            + "check the replicas, or set wait_for_replicas: false")
                }
            }
            let wanted = replicas ?? 1
            guard wanted > 0 else {
                return end(
                    alarm: "the primary \(link.address) has no working replica, so a failover can lose rows; "
                        + "start a replica, or set wait_for_replicas: false")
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

    private func end(alarm: String?) -> Bool {
        pending = nil
        report(alarm)
        return true
    }

    private func report(_ message: String?) {
        if exchange(&alarm, with: message) != message { setAlarm(message) }
    }
}
