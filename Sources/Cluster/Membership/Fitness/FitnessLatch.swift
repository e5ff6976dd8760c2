/// Turns a node's own momentary fitness into a verdict that does not flap. Pure; times are monotonic milliseconds.
///
/// A fault counts once it has lasted for its kind's delay, and until it has been absent for the recovery delay. That delay
/// doubles each time a fault returns soon after a recovery.
package struct FitnessLatch: Sendable {
    private struct Watch {
        var fault: Fault
        var presentFor: Int64 = 0
        var absentFor: Int64 = 0
        var counts = false
    }

    private static let recoveryDelays: ClosedRange<Int64> = 3000...24_000
    /// A fault that returns within this time of a recovery is a relapse.
    private static let relapseWindow: Int64 = 60_000
    /// A node resumes a duty that no other node has been able to take for so long.
    private static let replacementTimeout: Int64 = 1000
    /// A longer pause between two updates counts as this much, because the process was not running.
    private static let maxStep: Int64 = 1000

    package private(set) var verdict = FitnessVerdict()
    private var watches: [Fault.Kind: Watch] = [:]
    private var updatedAt: Int64?
    private var recoveredAt: Int64?
    private var recoveryDelay = recoveryDelays.lowerBound
    private var unreplacedSince: Int64?

    /// - Parameter replaceable: the duties that other nodes can take over.
    package mutating func update(faults: [Fault], replaceable: Duties, now: Int64) {
        let step = min(now - (updatedAt ?? now), Self.maxStep)
        updatedAt = now
        for kind in Fault.Kind.allCases { watch(kind, faults.first { $0.kind == kind }, step: step) }
        let counting = Fault.Kind.allCases.compactMap { watches[$0] }.filter(\.counts).map(\.fault)
        noteRecovery(from: verdict.faults.duties, to: counting.duties, now: now)
        verdict.faults = counting

        // A fault that has ended keeps a duty suspended, but suspends none.
        let present = counting.filter(faults.contains).duties
        var suspended = verdict.suspended.intersection(counting.duties).union(present.intersection(replaceable))
        unreplacedSince = replaceable.isSuperset(of: suspended) ? nil : unreplacedSince ?? now
        if now - (unreplacedSince ?? now) >= Self.replacementTimeout { suspended.formIntersection(replaceable) }
        verdict.suspended = suspended
    }

    private mutating func watch(_ kind: Fault.Kind, _ fault: Fault?, step: Int64) {
        guard let fault else {
            watches[kind]?.absentFor += step
            // An isolated node has kept its clients, so nothing moves when it returns.
            let delay = kind.duties.isEmpty ? 0 : recoveryDelay
            if let watch = watches[kind], !watch.counts || watch.absentFor >= delay { watches[kind] = nil }
            return
        }
        var watch = Watch(fault: fault, presentFor: watches[kind].map { $0.presentFor + step } ?? 0)
        watch.counts = watch.presentFor >= kind.delay
        watches[kind] = watch
    }

    private mutating func noteRecovery(from before: Duties, to after: Duties, now: Int64) {
        guard before.isEmpty != after.isEmpty else { return }
        guard before.isEmpty else { return recoveredAt = now }
        let isRelapse = recoveredAt.map { now - $0 < Self.relapseWindow } ?? false
        recoveryDelay =
            isRelapse ? min(2 * recoveryDelay, Self.recoveryDelays.upperBound) : Self.recoveryDelays.lowerBound
    }
}
