import Broker
package import ConfigSchema
import Glibc
package import Membership
import Problems
package import RuleSets
import Synchronization

/// The result of one load of the rule files.
package struct RuleLoadReport: Sendable {
    package var isActive = false
    /// The files are invalid, or a required test has failed.
    var isRefused = false
    /// Why the cluster did not accept the files.
    package var refusal: MetaFailure?
    /// Why some objects were not applied although the others were, with the next step.
    package var heldBack: String?
    package var problems: [ConfigProblem] = []
    /// Errors if the configuration requires the inline tests to pass, otherwise warnings.
    package var failedTests: [ConfigProblem] = []
    /// Why a sink did not start; the files are refused then.
    package var sinkFailure: String?
    package var generation = 0
    package var changes = ActiveRules.Changes()
    package var files: [String] = []

    /// Whether the files lack only secrets, which take a running node to set. [ADR-0064]
    package var awaitsSecrets: Bool {
        isRefused && problems.hasErrors && problems.allSatisfy { $0.severity != .error || $0.code == .secretNotSet }
    }

    /// One line per reason for refusing the files.
    package var errors: [String] {
        (problems + failedTests).filter { $0.severity == .error }.map(\.headline) + [sinkFailure].compactMap { $0 }
    }
}

package struct RuleLoadSummary: Sendable {
    package let generation: Int
    package let lastFailure: String?
    /// Whether the last load failed only for objects that were held back.
    package let isPartial: Bool
    /// Seconds since 1970; 0 before the first successful load.
    package let lastSuccess: Int
}

/// Remembers how the last load went, and keeps the `rules_not_loaded` alarm in step.
final class RuleLoadStatus: Sendable {
    private struct State {
        var lastFailure: String?
        var heldBack: String?
        var lastSuccess = 0
        var hasHadValidFiles = false
    }

    private let alarms: AlarmTable
    private let state = Mutex(State())

    init(alarms: AlarmTable) { self.alarms = alarms }

    /// An empty folder counts as valid.
    var hasHadValidFiles: Bool { state.withLock { $0.hasHadValidFiles } }
    var hasFailed: Bool { state.withLock { $0.lastFailure != nil } }
    var hasOnlyFailed: Bool { state.withLock { !$0.hasHadValidFiles && $0.lastFailure != nil } }

    func summary(generation: Int) -> RuleLoadSummary {
        state.withLock {
            RuleLoadSummary(
                generation: generation, lastFailure: $0.lastFailure ?? $0.heldBack,
                isPartial: $0.lastFailure == nil && $0.heldBack != nil, lastSuccess: $0.lastSuccess)
        }
    }

    func noteValidFiles() { state.withLock { $0.hasHadValidFiles = true } }

    func note(heldBack: String?) { state.withLock { $0.heldBack = heldBack } }

    func succeed() {
        state.withLock { state in
            state.lastFailure = nil
            state.lastSuccess = Int(time(nil))
        }
        alarms.deactivate(Alarms.rules.notLoaded.id)
    }

    /// The files themselves are at fault. A node without other rules does not start, so it needs no alarm.
    func fail(_ report: RuleLoadReport) {
        let failure = report.errors.first ?? ""
        state.withLock { $0.lastFailure = failure }
        guard report.generation > 0 || report.awaitsSecrets || hasHadValidFiles else { return }
        alarms.activate(Alarms.rules.notLoaded(.invalid(errors: report.errors, generation: report.generation)))
    }

    func fail(inCluster failure: MetaFailure, generation: Int, raisesAlarm: Bool) {
        state.withLock { $0.lastFailure = failure.description }
        guard raisesAlarm else { return }
        alarms.activate(
            Alarms.rules.notLoaded(.byCluster(reason: failure.reason, next: failure.next, generation: generation)))
    }
}
