import Dispatcher

/// What a sink has learned about its server. Confined to the sink's thread.
final class ServerHistory {
    var targets: RefusedTargets
    var evidence = RefusalEvidence()
    var parents: MissingParents
    var limits: TransferLimits
    /// See ``ServerConnection/canRollBack``.
    var canRollBack = false

    init(_ settings: WorkerSettings, timeout: Duration, holdsLocks: Bool, parents: MissingParents) {
        self.parents = parents
        targets = RefusedTargets(settings)
        limits = TransferLimits(settings, timeout: timeout, holdsLocks: holdsLocks)
    }
}
