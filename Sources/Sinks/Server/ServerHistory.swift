import Dispatcher

/// What a sink has learned about its server. Confined to the sink's thread.
final class ServerHistory {
    var targets: RefusedTargets
    var limits: TransferLimits

    init(_ settings: WorkerSettings, timeout: Duration, holdsLocks: Bool) {
        targets = RefusedTargets(settings)
        limits = TransferLimits(settings, timeout: timeout, holdsLocks: holdsLocks)
    }
}
