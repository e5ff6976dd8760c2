import Buffers

/// What a run has written, and what to do next. It holds no secret.
package struct SetupReport: Encodable {
    struct Step: Encodable {
        /// Stable, for scripts.
        let id: String
        let text: String
        /// For a POSIX shell, in the folder in which `sluice init` ran.
        var commands: [String] = []
    }

    private struct Node: Encodable {
        let name: String
        let role: String
        let folder: String
    }

    private let summary: String
    private let folder: String
    private let nodes: [Node]
    private let urls: [String: String]
    private let warnings: [String]
    private let steps: [Step]
    /// Relative to the folder.
    private var files: [String] = []

    init(_ summary: String, _ plan: SetupPlan, _ folder: SetupFolder, warnings: [String], steps: [Step]) {
        self.summary = summary
        self.folder = folder.path
        nodes = plan.nodes.map { Node(name: $0.name, role: $0.role.rawValue, folder: folder[$0.label]) }
        urls = plan.names.first.map { plan.urls(at: $0).merging(["dashboard": plan.dashboardURL]) { $1 } } ?? [:]
        self.warnings = warnings
        self.steps = steps
    }

    func listing(_ files: [SetupFile]) -> SetupReport {
        var report = self
        report.files = files.map(\.path).sorted()
        return report
    }

    package var text: String {
        let numbered = steps.enumerated().map { index, step in
            "\(index + 1). " + step.text.split(separator: "\n").joined(separator: "\n   ")
                + step.commands.map { "\n     " + $0 }.joined()
        }
        return ([summary] + warnings.map { "Warning: " + $0 } + numbered).joined(separator: "\n\n") + "\n"
    }
}

extension SetupPlan {
    var summary: String {
        guard isCluster else { return "a single node" }
        let replicants = nodes.count - cores.count
        return cores.count.counting("core node") + (replicants > 0 ? " and \(replicants.counting("replicant"))" : "")
            + (hasNginx ? " behind nginx" : "")
    }

    var dashboardURL: String { "https://\(names[0].with(port: ports.dashboard))/" }

    /// Where MQTT clients connect, by scheme.
    func urls(at name: SetupHost) -> [String: String] {
        var urls = [
            "mqtts": "mqtts://\(name.with(port: ports.mqtts))",
            "wss": "wss://\(name.with(port: ports.wss))/mqtt",
        ]
        if allowsPlainMQTT { urls["mqtt"] = "mqtt://\(name.with(port: ports.mqtt))" }
        return urls
    }
}
