import EMQXSyntax

/// Finds what is left of EMQX 4 in the query or command of an authenticator or an authorization source. EMQX 5 loads it too, and
/// then finds no row, or the wrong one.
enum Version4Query {
    private static let placeholders: [Substring: String] = [
        "%u": "${username}", "%c": "${clientid}", "%a": "${peerhost}", "%C": "${cert_common_name}",
        "%d": "${cert_subject}",
    ]

    static func check(_ entry: Setting, isSource: Bool, _ draft: Draft) {
        guard let text = (entry["query"] ?? entry["cmd"])?.text, entry["compatibility_mode"]?.text != "v4" else {
            return
        }
        if let old = variable(in: text), let new = placeholders[old] {
            let advice = "EMQX 4's \(old) is plain text in EMQX 5 and in Sluice. For the client's value, write \(new)."
            // Beside a placeholder it may be a pattern of LIKE.
            if text.contains("${") { draft.changes.append(advice) } else { draft.blockers.append(advice) }
        }
        guard isSource, hasOldColumns(text) else { return }
        draft.blockers.append(
            "It selects EMQX 4's columns allow and access. Select permission (allow or deny), action (publish, subscribe "
                + "or all) and topic, and compare the client's names in WHERE.")
    }

    /// The formats of dates have the same letters.
    private static func variable(in text: String) -> Substring? {
        let rest = text.replacing(/(?i)(?:_format|str_to_date|from_unixtime)\s*\([^']{0,200},\s*'[^']*'/, with: "")
        return rest.firstMatch(of: /%[ucaCd](?![A-Za-z0-9%])/)?.output
    }

    private static func hasOldColumns(_ text: String) -> Bool {
        let words = text.lowercased().split { !$0.isLetter && !$0.isNumber && $0 != "_" }
        let selected = words.prefix { $0 != "from" }
        return selected.contains("allow") && selected.contains("access") && !words.contains("permission")
    }
}
