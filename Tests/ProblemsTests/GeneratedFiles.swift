import Problems

/// The texts that the manual and the dashboard take from the catalogue.
enum GeneratedFiles {
    static let command = "make alarms-page"

    private static let notice = "Generated from Sources/Base/Problems/Catalogue by `\(command)`."

    /// By their paths in the repository.
    /// - Parameter guide: the text of the manual's page, of which only the table is generated.
    static func all(guide: String) -> [String: String] {
        [
            "docs/guide/alarms.md": replacingTable(in: guide), "Dashboard/core/alarm-kinds.js": dashboardKinds,
            "Dashboard/locales/zh-alarms.js": chineseTexts,
        ]
    }

    private static func replacingTable(in guide: String) -> String {
        let lines = guide.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        let introduction = lines.prefix { !$0.hasPrefix("|") }
        let rest = lines.dropFirst(introduction.count).drop { $0.hasPrefix("|") }
        var table = ["| Name | Severity | Meaning |", "| --- | --- | --- |"]
        for group in Alarms.groups {
            table.append("| **\(group.title)** | | |")
            table += group.kinds.map(row)
        }
        return [Array(introduction), table, Array(rest)].joined().joined(separator: "\n")
    }

    private static func row(_ kind: AlarmKind) -> String {
        let subject = kind.subject.map { $0.separator + placeholder($0) } ?? ""
        let end = kind.quietMinutes.map { "(\($0) min)" }
        let meaning = [kind.meaning.english, end].compactMap { $0 }.joined(separator: " ")
        return "| `\(kind.name)\(subject)` | \(kind.severity.rawValue) | \(meaning) |"
    }

    private static func placeholder(_ subject: AlarmKind.Subject) -> String {
        switch subject {
        case .node: "<node>"
        case .accessEntry: "…"
        case .certificateUser: "<owner>"
        case .client: "<clientid>"
        case .archive: "<name>"
        case .action, .removedAction: "<action>"
        case .listener, .rule, .removedRule, .payloadCheck, .source: "<id>"
        }
    }

    private static var dashboardKinds: String {
        let rows = Alarms.all.map { kind in
            let tone = kind.severity == .critical ? "bad" : "warning"
            let cells = [kind.name, tone, kind.subject?.rawValue ?? "", kind.title.english]
            return "  [\(cells.map(quoted).joined(separator: ", "))],\n"
        }
        return """
            // The kinds of alarms, the worst first.
            // \(notice)

            /** @type {[kind: string, tone: Tone, about: string, title: string][]} */
            export const KINDS = [
            \(rows.joined())];

            """
    }

    private static var chineseTexts: String {
        let rows = Alarms.all.map {
            "  \($0.name): \(quoted($0.meaning.chinese)),\n  title_\($0.name): \(quoted($0.title.chinese)),\n"
        }
        return """
            // The meanings and titles of the alarms, in Simplified Chinese.
            // \(notice)

            export default {
            \(rows.joined())};

            """
    }

    private static func quoted(_ text: String) -> String {
        "\"\(text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))\""
    }
}
