import Access
import EMQXSyntax

/// Converts the rules of an `acl.conf`. Of the rules that Sluice cannot express, one that allows is left out, and one
/// that denies is widened until it can. [EMQX acl.conf]
struct AccessListConverter {
    let draft: Draft
    /// Whether the rules are EMQX's default ones, which mean the same in all versions.
    var isDefault = false

    func convert(_ terms: [(term: ErlangTerm, place: Place)]) -> [Setting] {
        var rules: [Setting] = []
        var denials = StricterDenials()
        for (index, (written, place)) in terms.enumerated() {
            guard let term = resolvingSecurityProfile(written) else { continue }
            let object = "\(draft.object).rules.\(index + 1)"
            guard let permission = ErlangAccessList.permission(of: term) else {
                draft.blockers.append("\(place): \(ErlangAccessList.syntax).")
                continue
            }
            if ErlangAccessList.matchesNothing(term) { continue }
            if let rule = ErlangAccessList.rule(expandingAll(term)).map(applyingVersion) {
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

    /// Whether a node that reads the terms itself decides as the converted rules do. The import writes
    /// `authorization.match_dollar`, which corrects the rules that allow.
    func needsNoConversion(_ terms: [ErlangTerm]) -> Bool {
        terms.allSatisfy { term in
            guard resolvingSecurityProfile(term) == term, expandingAll(term) == term else { return false }
            guard let rule = ErlangAccessList.rule(term) else { return ErlangAccessList.matchesNothing(term) }
            return rule["permission"]?.text == "allow" || rule["match_dollar"] == nil
                || draft.context.input.version.wildcardsMatchDollar != false
        }
    }

    /// Decides whether the rule's leading wildcards match `$SYS/…`. In doubt, only those of a rule that denies do.
    private func applyingVersion(to rule: Setting) -> Setting {
        guard rule["match_dollar"] != nil else { return rule }
        let version = draft.context.input.version
        let note =
            "\(version.uncertainty), so `all` or a leading # or + covers $SYS/… only in rules that deny. "
            + "EMQX's meaning changed in 5.8.2; choose with --emqx-version."
        if version.wildcardsMatchDollar == nil, !isDefault, !draft.changes.contains(note) { draft.changes.append(note) }
        var result = rule
        if !(version.wildcardsMatchDollar ?? (rule["permission"]?.text == "deny")) { result["match_dollar"] = nil }
        return result
    }

    private func expandingAll(_ term: ErlangTerm) -> ErlangTerm {
        guard term == .tuple([.atom("allow"), .atom("all")]), !draft.context.input.version.allCoversDollar else {
            return term
        }
        return .tuple([.atom("allow"), .atom("all"), .atom("all"), .list([.string("#")])])
    }

    /// `{allow, {security_profile, legacy}}` is `{allow, all}` under that profile; nil under the other.
    private func resolvingSecurityProfile(_ term: ErlangTerm) -> ErlangTerm? {
        guard let active = draft.context.input.securityProfile, case .tuple(let parts) = term, parts.count == 2,
            case .tuple(let condition) = parts[1], condition.first == .atom("security_profile")
        else { return term }
        return condition.last == .atom(active) ? .tuple([parts[0], .atom("all")]) : nil
    }

    private static let unsupported = "Sluice lacks one of its conditions or placeholders, such as ${zone}."
}
