import Access
import ConfigSchema
import EMQXSyntax
import NodeConfig

/// Converts `authorization` and its access list.
final class AuthorizationConverter {
    private let context: ImportContext
    private let hasConfigurationFile: Bool
    /// Whether the input has the table of built-in rules.
    private let hasRules: Bool
    private var deniesNoMatch = false
    /// The `acl.conf` files among the inputs that no source has used yet.
    private var accessLists: [SourceFile]

    private static let policy = KeyPolicy(
        optional: HTTPOptions.optionalKeys + ["pool_size", "request_timeout"])

    /// By type.
    private static let endsChain = [
        "http": "No response, or one such as 403 or 404, denies access; EMQX goes on to the next source and no_match. "
            + "Have the service return 200 with {\"result\": \"ignore\"} to pass a request on.",
        "postgresql": "A failed query or a malformed row denies access; EMQX goes on to the next source and no_match.",
    ]

    /// EMQX reads this file unless its configuration says otherwise.
    private static let defaultPath = "${EMQX_ETC_DIR}/acl.conf"

    /// What EMQX 5.8 enforces without any configuration, without the final `{allow, all}`: `no_match` decides instead.
    private static let defaultRules = """
        {allow, {username, "dashboard"}, subscribe, ["$SYS/#"]}.
        {allow, {ipaddr, "127.0.0.1"}, all, ["$SYS/#", "#"]}.
        {deny, all, subscribe, ["$SYS/#", {eq, "#"}, {eq, "+/#"}]}.
        """

    init(_ context: ImportContext, input: EMQXInput) {
        self.context = context
        accessLists = input.accessLists
        hasConfigurationFile = input.hasConfigurationFile
        hasRules = input.tables[MnesiaTable.accessRules] != nil
    }

    /// - Parameter addingDefault: whether EMQX's default access list is written even if the input says nothing of
    ///   authorization.
    func convert(addingDefault: Bool) -> Setting? {
        let given = context.source.take("authorization")
        let hasList = !accessLists.isEmpty || context.locator.exists(Self.defaultPath)
        guard given != nil || addingDefault || hasList else { return nil }
        var settings = given ?? .map()
        let draft = Draft("authorization", given, context)
        let sources = settings.take("sources")
        if settings.kind == .map, settings["no_match"] == nil {
            let isKnown = hasConfigurationFile || sources == nil && !hasList
            settings["no_match"] = .text(isKnown ? "allow" : "deny")
            if !isKnown {
                draft.changes.append("The input does not have no_match, so requests without a rule are denied.")
            }
        }
        let policy = KeyPolicy(inert: ["builtin_record_count_refresh_interval"], optional: ["*"])
        var result = draft.convert(settings, by: ConfigurationFields.below("authorization"), policy)
        let denial = Setting.map(["permission": .text("deny")])
        var chain = AccessChain(placeholder: .map(["type": .text("file"), "rules": .list([denial])]))
        let list = sources?.elements ?? [.map(["type": .text("file")])]
        deniesNoMatch = settings["no_match"]?.text != "allow"
        for (index, source) in list.enumerated() {
            let draft = Draft("authorization.sources.\(index + 1)", source, context)
            let hasFallback = !deniesNoMatch || list[(index + 1)...].contains(where: \.isEnabled)
            if hasFallback, let note = Self.endsChain[source["type"]?.text ?? ""] { draft.changes.append(note) }
            add(source, draft, to: &chain)
        }
        for list in accessLists {
            let reason = "No source of authorization.sources uses it. Add a file source in EMQX's configuration."
            context.report.add(list.name, .leftOut, reason, at: nil)
        }
        if let gap = chain.gap {
            if result["no_match"] != nil {
                draft.changes.append("no_match is deny instead of allow, since the rules of \(gap.object) are missing.")
            }
            result["no_match"] = .text("deny")
            result[ImportPin.key] = .text("no_match")
        }
        if draft.blockers.isEmpty { draft.accept() } else { draft.reject("Requests without a rule are denied.") }
        if !chain.entries.isEmpty { result["sources"] = .list(chain.entries) }
        // An empty mapping would read as "not configured" to a person.
        return result.keys.isEmpty ? .map(["no_match": .text("deny")]) : result
    }

    private func add(_ original: Setting, _ draft: Draft, to chain: inout AccessChain) {
        var source = original
        source["enable"] = nil
        let type = source["type"]?.text ?? ""
        guard let fields = ConfigurationFields.variant(type, of: "authorization.sources") else {
            draft.blockers.append("Sluice has no source \"\(type)\". Use an http source, or write its rules as a file.")
            return chain.add(source, from: original, draft)
        }
        if type == "file" { return addFile(original, draft, to: &chain) }
        HTTPOptions.simplify(&source, of: .authorization, draft)
        let entry = draft.convert(source, by: fields, Self.policy)
        let loaded = draft.validate(in: .nested(["authorization", "sources"], .list([entry])))
        do { try loaded?.access.authorization.sources.first?.check { _ in nil } } catch {
            draft.blockers.append("\(error)".asSentence)
        }
        let lacksRules = type == "built_in_database" && !hasRules
        if lacksRules, original.isEnabled {
            draft.omit(
                "rules",
                "Rules in EMQX's database are not in the input. Add an `emqx ctl data export`, or let your scripts create them.",
                at: original.place)
        }
        chain.add(entry, from: original, draft, isComplete: !lacksRules)
    }

    private func addFile(_ source: Setting, _ draft: Draft, to chain: inout AccessChain) {
        var rules: [Setting] = []
        do {
            if let list = try accessList(of: source, draft) {
                // A failed copy leaves an empty file, which must not open all topics.
                if list.bytes.isEmpty { draft.blockers.append("\(list.name) is empty. Copy it again.") }
                rules = AccessListConverter(draft: draft).convert(try ErlangTerm.parse(list))
            }
        } catch {
            draft.blockers.append((error as? ImportFailure)?.problem.headline ?? "\(error)")
        }
        guard !rules.isEmpty || !draft.blockers.isEmpty else {
            draft.changes.append("Its access list has no rules, so the source is disabled.")
            chain.skip()
            return draft.accept()
        }
        let path = context.fileNames.make(from: "acl") + ".yaml"
        let text = YAMLWriter.document(.map(["rules": .list(rules)]), comment: "The first matching rule decides.")
        draft.files.append(OutputFile(path: path, bytes: Array(text.utf8), isSecret: false))
        chain.add(.map(["type": .text("file"), "path": .text(path)]), from: source, draft)
    }

    /// Nil after a blocker.
    private func accessList(of source: Setting, _ draft: Draft) throws -> SourceFile? {
        if let rules = source["rules"] {
            guard rules.isScalar else {
                draft.blockers.append("Its rules must be the text of an acl.conf.")
                return nil
            }
            return SourceFile(name: "\(draft.object).rules", text: rules.text)
        }
        let path = source["path"]?.text
        if let list = try find(path ?? Self.defaultPath) {
            context.usesInput = true
            draft.changes.append("The rules of \(list.name) are converted to YAML.")
            return list
        }
        guard path != nil || context.locator.exists(Self.defaultPath) else {
            draft.changes.append(
                "It has the rules of EMQX's default acl.conf. If you changed that file, import it too.")
            if deniesNoMatch {
                draft.changes.append(
                    "That file's last rule, {allow, all}, is not written, so no_match = deny denies what EMQX allowed. "
                        + "Add your own rules, or set no_match to allow.")
            }
            return SourceFile(name: "default acl.conf", text: Self.defaultRules)
        }
        draft.blockers.append(
            "The file \(path ?? "acl.conf") cannot be read. Add it as an input and import again.")
        return nil
    }

    /// The dashboard saves the list as `data/authz/acl.conf`. The unused `etc/acl.conf` must not be taken for it.
    private func find(_ path: String) throws -> SourceFile? {
        let end = path.split(separator: "/").suffix(2).joined(separator: "/")
        if let index = accessLists.firstIndex(where: { $0.name.hasSuffix(end) }) {
            return accessLists.remove(at: index)
        }
        let isFromDashboard = end.hasPrefix("authz/")
        let found = context.locator.find(path, byNameAlone: !isFromDashboard)
        if !accessLists.isEmpty, found == nil || !isFromDashboard { return accessLists.removeFirst() }
        let list = try found?.text()
        accessLists.removeAll { $0.bytes == list?.bytes }
        return list
    }
}
