/// The outcome of `sluice doctor`, as `--json` prints it.
struct DoctorReport: Encodable {
    /// `healthy`, or the worst severity among the findings.
    let status: String
    let nodes: [String]
    /// By area: `passed`, or the worst severity. An area that was checked only in part has not passed.
    let checks: [String: String]
    /// The worst first.
    let findings: [Finding]
    let notes: [Finding]
    let loss: [NodeLoss]
    var bundle: SupportBundle.Summary?

    static let passed = "passed"

    init(_ evidence: Evidence) {
        let areas = evidence.areas
        let all = Checks.findings(in: evidence).map { $0.preventing($0.unchecked.filter(areas.contains)) }
        let findings = all.filter { $0.severity != .note }
        var checks: [String: String] = [:]
        for area in areas + findings.map(\.check) {
            var severities = findings.filter { $0.check == area }.map(\.severity)
            if findings.contains(where: { $0.unchecked.contains(area) }) { severities.append(.unknown) }
            // Most alarms are reported as their causes, in other areas.
            if area == .alarms, !evidence.alarms.isEmpty { severities.append(.warning) }
            checks[area.rawValue] = severities.min { $0.rank < $1.rank }?.rawValue ?? Self.passed
        }
        self.findings = findings
        self.checks = checks
        notes = all.filter { $0.severity == .note }
        status = findings.first?.severity.rawValue ?? "healthy"
        nodes = evidence.nodeNames
        loss = NodeLoss.all(in: evidence)
    }

    /// 1 and 3 mean what they mean for `sluice ctl`: it has failed, and a node is unreachable. No other command has 6.
    var exitCode: Int32 {
        switch findings.first?.severity {
        case .problem: 1
        case .unknown: 3
        case .warning: 6
        case .note, nil: 0
        }
    }
}
