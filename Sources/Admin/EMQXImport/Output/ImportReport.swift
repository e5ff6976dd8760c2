import EMQXSyntax

/// What became of each object of the input.
package struct ImportReport {
    package enum Status: String, CaseIterable {
        case imported, changed
        case leftOut = "left_out"
        /// Left out because the import cannot read it, so that it does not know which settings it has.
        case unknown

        package var isLeftOut: Bool { self == .leftOut || self == .unknown }
    }

    /// A setting that is unsafe, and is written because EMQX behaves so.
    package struct Risk: CustomStringConvertible, Equatable {
        /// A sentence that names the setting and its effect.
        let effect: String
        /// The line that makes it safe, as in "set no_match: deny".
        let remedy: String

        package var description: String { "Unsafe, as in EMQX: \(effect) To make it safe, \(remedy)." }
    }

    package struct Item {
        /// Its path in EMQX's configuration, such as `rule_engine.rules.alert`.
        package let object: String
        package fileprivate(set) var status: Status
        /// Sentences: how it changed, or why it was left out and what to use instead. They hold no secrets.
        package fileprivate(set) var notes: [String]
        /// `file:line:column`; nil for an EMQX default.
        package let source: String?
        package fileprivate(set) var risks: [Risk] = []
    }

    package fileprivate(set) var items: [Item] = []
    /// What has to be read first.
    package internal(set) var notices: [String] = []
    /// Whether clients can connect to a node that runs the output.
    package internal(set) var hasListener = true
    /// What `sluice rules check` and `sluice config show` warn about in the output.
    package internal(set) var warnings: [String] = []

    package func count(_ status: Status) -> Int { items.count { $0.status == status } }

    /// With the unknown ones.
    package var leftOutCount: Int { items.count(where: \.status.isLeftOut) }

    /// For a terminal: grouped by status, so that the objects that were left out and the unsafe ones come last.
    package var text: String {
        var lines = notices
        for status in Status.allCases {
            let label =
                switch status {
                case .imported: "imported"
                case .changed: "changed "
                case .leftOut: "left out"
                case .unknown: "unknown "
                }
            for item in items where item.status == status {
                let place = status == .imported ? nil : item.source
                lines.append("\(label)  \(item.object)\(place.map { " (\($0))" } ?? "")")
                lines += item.notes.map { "            \($0)" }
            }
        }
        for item in items where !item.risks.isEmpty {
            lines.append("unsafe    \(item.object)")
            lines += item.risks.flatMap { ["            \($0.effect)", "            To make it safe, \($0.remedy)."] }
        }
        lines += warnings
        let unknown = count(.unknown) == 0 ? "" : " (\(count(.unknown)) unknown)"
        lines.append("\(count(.imported)) imported, \(count(.changed)) changed, \(leftOutCount) left out\(unknown).")
        let risks = items.flatMap(\.risks).count
        if risks > 0 { lines.append("Unsafe settings that keep EMQX's behavior: \(risks). Review them above.") }
        return lines.map(Self.printable).joined(separator: "\n")
    }

    /// Names come from the input, which must not control the terminal.
    private static func printable(_ line: String) -> String {
        String(
            String.UnicodeScalarView(line.unicodeScalars.map { $0.properties.generalCategory == .control ? "?" : $0 }))
    }
}

/// Collects the report, with one item for each object.
final class ReportBuilder {
    var report = ImportReport()
    private var positions: [String: Int] = [:]

    func add(_ object: String, _ status: ImportReport.Status, _ note: String, at place: Place?) {
        add(object, status, [note], at: place)
    }

    func add(_ risks: [ImportReport.Risk], to object: String) {
        guard !risks.isEmpty else { return }
        add(object, .imported, [], at: nil)
        guard let index = positions[object] else { return }
        let known = report.items[index].risks
        report.items[index].risks += risks.filter { !known.contains($0) }
    }

    /// Takes back the notes of an imported object that name a file which is not written after all.
    func removeNotes(of object: String, naming path: String) {
        guard let index = positions[object], report.items[index].status == .changed else { return }
        report.items[index].notes.removeAll { $0.hasSuffix(" \(path).") }
        if report.items[index].notes.isEmpty { report.items[index].status = .imported }
    }

    func add(_ object: String, _ status: ImportReport.Status, _ notes: [String], at place: Place?) {
        guard let index = positions[object] else {
            positions[object] = report.items.count
            return report.items.append(.init(object: object, status: status, notes: notes, source: place?.description))
        }
        let known = report.items[index].notes
        report.items[index].notes += notes.filter { !known.contains($0) }
        if status != .imported, !report.items[index].status.isLeftOut { report.items[index].status = status }
    }
}
