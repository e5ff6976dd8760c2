import Access
import EMQXSyntax

/// Converts the rules of an `acl.conf`. Of the rules that Sluice cannot express, one that allows is left out, and one
/// that denies is widened until it can. [EMQX acl.conf]
struct AccessListConverter {
    let draft: Draft

    func convert(_ terms: [(term: ErlangTerm, place: Place)]) -> [Setting] {
        var rules: [Setting] = []
        var denials = StricterDenials()
        for (index, (term, place)) in terms.enumerated() {
            let object = "\(draft.object).rules.\(index + 1)"
            guard let permission = ErlangAccessList.permission(of: term) else {
                draft.blockers.append("\(place): \(ErlangAccessList.syntax).")
                continue
            }
            if ErlangAccessList.matchesNothing(term) { continue }
            if let rule = ErlangAccessList.rule(term) {
                rules.append(rule)
                if rule["topics"]?.items.contains(where: { $0.text.contains("${$}{") }) == true {
                    draft.context.report.add(
                        object, .changed,
                        "EMQX does not fill in one of its placeholders, so the placeholder stays literal text.",
                        at: place)
                }
                denials.add(rule, number: index + 1, at: place)
            } else if permission == "deny" {
                rules.append(ErlangAccessList.rule(term, widens: true) ?? .map(["permission": .text("deny")]))
                draft.context.report.add(
                    object, .changed, "\(Self.unsupported) It denies more than in EMQX.", at: place)
            } else {
                draft.omit(
                    "rules.\(index + 1)", "\(Self.unsupported) Match by user name, client id or address.", at: place)
            }
        }
        for (number, note, place) in denials.notes {
            draft.context.report.add("\(draft.object).rules.\(number)", .changed, note, at: place)
        }
        return rules
    }

    private static let unsupported = "Sluice lacks one of its conditions or placeholders, such as ${zone}."
}
