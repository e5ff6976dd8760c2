/// Turns evidence into findings. No check does I/O or reads a clock.
enum Checks {
    /// Each cause once, the worst first.
    static func findings(in evidence: Evidence) -> [Finding] {
        // A cause comes before its consequences, and the alarms, which repeat much of the rest, come last.
        let checks: [(Evidence) -> [Finding]] = [
            ServiceChecks.findings, ReachChecks.findings, PermissionChecks.findings, DiagnosticChecks.findings,
            ClusterChecks.findings,
            AccessChecks.findings, DriftChecks.findings, BuildChecks.findings,
            CertificateChecks.findings, ResourceChecks.findings, VerdictChecks.findings, LossChecks.findings,
            AlarmChecks.findings, QueueChecks.findings,
        ]
        var kept: [Finding] = []
        for var finding in checks.flatMap({ $0(evidence) }) {
            let causes = kept.filter { $0.covers(finding) }
            let isEverywhere = causes.contains { $0.nodes.isEmpty }
            finding.nodes.removeAll { node in causes.contains { $0.nodes.contains(node) } }
            guard causes.isEmpty || !isEverywhere && !finding.nodes.isEmpty else { continue }
            if let same = kept.firstIndex(where: { $0.isRepeated(by: finding) }) {
                kept[same].nodes += finding.nodes
                kept[same].unchecked = kept[same].preventing(kept[same].unchecked + finding.unchecked).unchecked
            } else {
                kept.append(finding)
            }
        }
        return Finding.Severity.allCases.flatMap { severity in kept.filter { $0.severity == severity } }
    }
}

extension Finding {
    fileprivate func isRepeated(by other: Finding) -> Bool {
        code == other.code && subject == other.subject && severity == other.severity && message == other.message
            && remedy == other.remedy
    }
}
