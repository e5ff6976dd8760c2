import Dispatcher

/// What a sink has learned about its server. Confined to the sink's thread.
final class ServerHistory {
    var targets: RefusedTargets
    var evidence = RefusalEvidence()
    var limits: TransferLimits
    /// See ``ServerConnection/canRollBack``.
    var canRollBack = false

    init(_ settings: WorkerSettings, timeout: Duration) {
        targets = RefusedTargets(settings)
        limits = TransferLimits(settings, timeout: timeout)
    }
}
