import Buffers
import Problems

/// A report for people.
struct DoctorText {
    let report: DoctorReport
    /// As it was given.
    let config: String?
    let hasColours: Bool

    private static let maxPerCode = 5
    /// Characters of one text, which may quote a server.
    private static let maxLength = 600

    var text: String { (findingLines + summaryLines).map { $0 + "\n" }.joined() }

    /// Every problem is shown. Of many lesser findings with one code, the later ones share a line.
    private var findingLines: [String] {
        let all = report.findings + report.notes
        let lesser = Dictionary(grouping: all.indices.filter { all[$0].severity != .problem }) { all[$0].code }
        let lines = all.enumerated().flatMap { index, finding -> [String] in
            let later = lesser[finding.code, default: []].dropFirst(Self.maxPerCode)
            guard later.count > 1, finding.severity != .problem, let first = later.first, index >= first else {
                return self.lines(finding)
            }
            guard index == first else { return [] }
            let names = later.compactMap { all[$0].subject.map { ShortForm.naming($0) } }.joined(separator: ", ")
            let more = "\(later.count) more" + (names.isEmpty ? "" : ": " + Self.safe(names))
            return ["\(label(finding.severity)) \(more); --json lists them. [\(finding.code.escaped)]"]
        }
        return lines.isEmpty ? [] : lines + [""]
    }

    private func lines(_ finding: Finding) -> [String] {
        let needsNodes = report.nodes.count > 1 && !finding.nodes.allSatisfy { finding.message.contains($0) }
        let message = (needsNodes ? finding.nodes.listed + ": " : "") + finding.message
        return [
            "\(label(finding.severity)) \(Self.safe(message)) [\(finding.code.escaped)]",
            "         Next: \(Self.safe(finding.remedy))",
        ]
    }

    private var summaryLines: [String] {
        func titles(_ isIncluded: (Area) -> Bool) -> String {
            Area.allCases.filter(isIncluded).map(\.title).joined(separator: ", ")
        }
        let passed = titles { report.checks[$0.rawValue] == DoctorReport.passed }
        let unchecked = titles { area in
            report.findings.contains { $0.unchecked.contains(area) || $0.severity == .unknown && $0.check == area }
        }
        var lines: [String] = []
        if !passed.isEmpty { lines.append("\(coloured("Passed:", 32)) \(passed).") }
        if !unchecked.isEmpty { lines.append("\(coloured("Not fully checked:", 35)) \(unchecked).") }
        if let config, report.findings.contains(where: { $0.remedy.contains("sluice ctl") }) {
            lines.append("For this node, add to sluice ctl: --config \(config.asShellWord.escaped)")
        }
        if let bundle = report.bundle {
            lines.append("Wrote \(bundle.file.escaped). Read it before you send it.")
            lines.append("  It has: \(bundle.contents.joined(separator: "; ")).")
            lines.append("  It leaves out: \(bundle.excluded.joined(separator: "; ")).")
            if !bundle.missing.isEmpty { lines.append("  Missing: \(bundle.missing.joined(separator: "; ").escaped).") }
        }
        return lines + [verdict]
    }

    private var verdict: String {
        let counts = Finding.Severity.allCases.compactMap { severity -> String? in
            let count = report.findings.count { $0.severity == severity }
            return count == 0 ? nil : severity == .unknown ? "\(count) unknown" : count.counting(severity.rawValue)
        }
        let scope = report.nodes.count == 1 ? report.nodes[0].escaped : report.nodes.count.counting("node")
        return "\(scope): \(counts.isEmpty ? "healthy" : counts.joined(separator: ", "))."
    }

    private func label(_ severity: Finding.Severity) -> String {
        let colour =
            switch severity {
            case .problem: 31
            case .unknown: 35
            case .warning: 33
            case .note: 36
            }
        return coloured((severity.rawValue + ":").padded(to: 8), colour)
    }

    private func coloured(_ text: String, _ colour: Int) -> String {
        hasColours ? "\u{1B}[1;\(colour)m\(text)\u{1B}[0m" : text
    }

    private static func safe(_ text: String) -> String {
        String(text.prefix(maxLength)).escaped + (text.count > maxLength ? "…" : "")
    }
}
