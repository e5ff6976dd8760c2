import Buffers
import Control
import Problems

/// Whether systemd keeps restarting the node, and what the unit forbids it.
enum ServiceChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        [evidence.serviceFailure.map { failure($0, evidence) }, dataDirectory(evidence)].compactMap { $0 }
    }

    private static func failure(_ failure: ServiceFailure, _ evidence: Evidence) -> Finding {
        let node = evidence.localNode
        let restarts =
            failure.restarts == 0 ? "" : ", and systemd has restarted it \(failure.restarts.counting("time"))"
        let message = "The service has failed\(restarts)." + (failure.lastError.map { " Its last error: \($0)" } ?? "")
        let next =
            "Correct the cause, and run: sudo systemctl restart sluice; its log output: sudo journalctl -u sluice"
        guard !evidence.isServing else {
            return Finding(
                .warning, .nodes, "service_restarted", on: [node], message,
                next: "It is serving again. Read why it failed: sudo journalctl -u sluice")
        }
        let isStopped = if case .stopped = evidence.absence { true } else { false }
        return Finding(.problem, .nodes, "service_failing", on: [node], message, next: next)
            .preventing(isStopped ? ReachChecks.areasOfRunningNode : Area.allCases)
            .explaining(["node_stopped", "node_not_answering", "node_not_checked", "node_not_ready"])
    }

    private static func dataDirectory(_ evidence: Evidence) -> Finding? {
        guard evidence.activity(of: evidence.localNode) == nil,
            let directory = evidence.localInstallation?.dataDirectory,
            let key = evidence.service?.keyProtecting(directory)
        else { return nil }
        let next =
            key == "ProtectSystem"
            ? "Create it for the service's user, and add ReadWritePaths=\(directory) under [Service]: sudo systemctl edit sluice"
            : "Set node.data_dir to a folder that the service can keep, such as /var/lib/sluice."
        return Finding(
            .problem, .disk, "data_protected", on: [evidence.localNode],
            "The unit's \(key) keeps the service from storing its data in \(directory).", next: next)
    }
}
