import Buffers
import Dispatcher
import Logging
import Redis

/// Runs a transfer on the server, or on the primary that the sentinels name. Confined to the sink's thread.
final class RedisWriter: ServerConnection {
    private let server: RedisServer
    private let renderer: RedisRenderer
    private let keepsOrder: Bool
    /// Nil if rows are confirmed without the replicas.
    private let replicaWait: ReplicaWait?
    private let timeouts: ServerSink.Timeouts
    private let poller: SocketPoller
    private let logger: Logger
    private var dialer: RedisDialer?
    private var link: RedisLink?
    /// The link rests meanwhile, since the poller watches one descriptor.
    private var check: SentinelQuery?
    private var transfer: Transfer?
    private var run: CommandRun?
    /// The link's progress when the transfer has found it open. If it fails without more, it may have been dead for long.
    private var reusedAt: Int?
    private var hasStoredRow = false
    private var hasLoggedRounds = false

    init(
        _ server: RedisServer, _ renderer: RedisRenderer, keepsOrder: Bool, _ replicaWait: ReplicaWait?,
        _ timeouts: ServerSink.Timeouts, _ poller: SocketPoller, _ logger: Logger
    ) {
        self.server = server
        self.renderer = renderer
        self.keepsOrder = keepsOrder
        self.replicaWait = replicaWait
        self.timeouts = timeouts
        self.poller = poller
        self.logger = logger
    }

    var status: ConnectionStatus {
        ConnectionStatus(
            isConnected: link != nil, progress: link?.progress ?? 0,
            sentBytes: link.flatMap { TCPCounters($0.descriptor) }?.sentBytes ?? 0,
            timesOwnConnect: dialer != nil || check != nil && run == nil)
    }

    func start(_ transfer: Transfer) {
        // The login is the test.
        if transfer.rows.isEmpty { close() }
        self.transfer = transfer
        reusedAt = link?.progress
        step()
    }

    func poll() -> Int64? {
        if MonotonicClock.milliseconds >= wait.deadline { step() }
        return wait.deadline == .max ? nil : max(0, wait.deadline - MonotonicClock.milliseconds) * 1_000_000
    }

    func close() {
        poller.unwatch()
        replicaWait?.cancel()
        dialer = nil
        link = nil
        check = nil
        run = nil
        transfer = nil
    }

    private var wait: SocketWait {
        check?.wait ?? dialer?.wait ?? SocketWait(link, deadline: transfer == nil ? .max : server.nextCheck)
    }

    private func step() {
        guard let transfer else { return noticeEnd() }
        let isDone: Bool
        do { isDone = try advance(transfer) } catch { return fail(transfer, error) }
        let wait = wait
        poller.watch(wait.descriptor, writes: wait.writes) { [unowned self] in step() }
        guard isDone else { return }
        let failure = run.take()?.failure
        self.transfer = nil
        // The connection stays, since `WAIT` covers only its own writes.
        if let lag = replicaWait?.lag {
            return transfer.end(ServerError(verdict: .paused(reason: lag, after: .zero, fault: .setup)))
        }
        // A new connection may reach another server.
        if failure != nil { close() }
        transfer.end(failure)
    }

    /// Between transfers the server sends nothing but the end of the connection, and the next transfer connects again.
    private func noticeEnd() {
        do { if try link?.nextReply() != nil { close() } } catch { close() }
    }

    private func fail(_ transfer: Transfer, _ error: RedisError) {
        let wasConnected = link != nil
        let wasStale = wasConnected && link?.progress == reusedAt && error.kind == .connection
        close()
        if wasStale { start(transfer) } else { transfer.end(RedisErrors.judge(error, wasConnected: wasConnected)) }
    }

    /// - Returns: whether the transfer is done.
    private func advance(_ transfer: Transfer) throws(RedisError) -> Bool {
        while true {
            if let check, try check.advance() == nil { return false }
            check = nil
            guard let link = try connect() else { return false }
            let primary = server.primary
            if let primary, primary.address != link.address {
                throw RedisError(.connection, "the sentinels have made \(primary.address) the primary")
            }
            if run == nil, try startCheck() { continue }
            if try write(transfer, on: link, replicas: primary?.replicas) { return true }
            // A silent primary may have been replaced.
            guard try startCheck() else { return false }
        }
    }

    private func connect() throws(RedisError) -> RedisLink? {
        guard link == nil else { return link }
        if dialer == nil {
            let deadline = MonotonicClock.milliseconds + Int64(timeouts.connect / .milliseconds(1))
            dialer = try RedisDialer(server, .writing, deadline: deadline)
        }
        link = try dialer?.advance()
        if link != nil { dialer = nil }
        return link
    }

    private func startCheck() throws(RedisError) -> Bool {
        let deadline = MonotonicClock.milliseconds + Int64(timeouts.answer / 3 / .milliseconds(1))
        check = try SentinelQuery.check(server, .writing, deadline: deadline)
        return check != nil
    }

    private func write(_ transfer: Transfer, on link: RedisLink, replicas: Int?) throws(RedisError) -> Bool {
        if run == nil, let replicaWait {
            if replicaWait.lag != nil, try !replicaWait.advance(on: link, replicas: replicas) { return false }
            if replicaWait.lag != nil || replicaWait.confirmRemembered(in: transfer) { return true }
        }
        let run =
            self.run ?? CommandRun(transfer, renderer, keepsOrder: keepsOrder, hasStoredRow: hasStoredRow, on: link)
        self.run = run
        logRounds(on: link)
        // The rows of earlier rounds must not be sent again if the connection fails.
        defer { if replicaWait == nil { confirm(run, transfer) } }
        guard try run.advance() else { return false }
        hasStoredRow = run.hasStoredRow
        guard let replicaWait, !run.stored.isEmpty else { return true }
        guard try replicaWait.advance(on: link, replicas: replicas) else { return false }
        if replicaWait.lag == nil { confirm(run, transfer) } else { replicaWait.remember(run.stored, of: transfer) }
        return true
    }

    private func confirm(_ run: CommandRun, _ transfer: Transfer) {
        for (row, isUnaffected) in run.stored { transfer.confirm(row, isUnaffected: isUnaffected) }
        run.stored.removeAll(keepingCapacity: true)
    }

    private func logRounds(on link: RedisLink) {
        guard !link.hasTransactions, keepsOrder, !exchange(&hasLoggedRounds, with: true) else { return }
        logger.notice(
            "Redis takes no transactions on this connection, so the rows of one order key are sent one at a time, which is slower. Allow the user +multi and +exec."
        )
    }
}
