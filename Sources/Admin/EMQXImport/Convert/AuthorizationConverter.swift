import Access
import ConfigSchema
import EMQXSyntax
import NodeConfig

/// Converts `authorization` and its access list.
final class AuthorizationConverter {
    private let context: ImportContext
    private var lists: AccessListFinder
    /// The input's `no_match`.
    private var noMatch: String?
    /// Whether a source so far decides every request in EMQX, so that `no_match` does not matter there.
    private var isExhaustive = false
    /// Whether an enabled source has EMQX's default list, which ends in `{allow, all}` in every version.
    private var usesDefaultList = false

    private static let policy = KeyPolicy(
        inert: DatabaseOptions.inertKeys + HTTPOptions.inertKeys, inertValues: ["compatibility_mode": "disabled"],
        optional: HTTPOptions.optionalKeys + ["pool_size", "request_timeout", "query_timeout", "connect_timeout"])

    private static let rootPolicy = KeyPolicy(
        inertValues: [
            "include_mountpoint": "false", "ignore_backend_failures": "per_security_profile",
            "ignore_rule_render_failures": "per_security_profile", "topic_template_allow.plus": "false",
            "topic_template_allow.hash": "false", "topic_template_allow.slash": "false",
        ], optional: ["*"])

    private static let defaultName = "default acl.conf"
    private static let officialPaths = [
        AccessListFinder.defaultPath, "etc/acl.conf", ContainerFiles.home + "/etc/acl.conf",
    ]

    /// What EMQX 5.8 enforces without any configuration, without the final `{allow, all}`: `no_match` decides instead.
    private static let defaultRules = """
        {allow, {username, "dashboard"}, subscribe, ["$SYS/#"]}.
        {allow, {ipaddr, "127.0.0.1"}, all, ["$SYS/#", "#"]}.
        {deny, all, subscribe, ["$SYS/#", {eq, "#"}, {eq, "+/#"}]}.
        """

    init(_ context: ImportContext) {
        self.context = context
        lists = AccessListFinder(context.input)
    }

    private var input: EMQXInput { context.input }

    /// - Parameter addingDefault: whether EMQX's default access list is written even if the input says nothing of
    ///   authorization.
    func convert(addingDefault: Bool) -> Setting? {
        let given = context.source.take("authorization")
        let hasList = !lists.unused.isEmpty || lists.replacesDefault
        guard given != nil || addingDefault || hasList else { return nil }
        var settings = given ?? .map()
        let draft = Draft("authorization", given, context)
        let sources = settings.take("sources")
        noMatch = settings["no_match"]?.text
        // With this value, a source that fails denies the request, as in Sluice.
        if settings["ignore_backend_failures"]?.text == "false" { settings["ignore_backend_failures"] = nil }
        // With this key, EMQX checks other topics than Sluice does.
        let gap = settings["include_mountpoint"]?.isTrue == true ? "authorization.include_mountpoint" : unknownSources()
        let chain = convert(sources: sources?.elements ?? [.map(["type": .text("file")])], after: gap)
        if settings.kind == .map {
            let isSilent = !input.hasConfigurationFile && sources == nil && !hasList
            settings["no_match"] = .text(isSilent ? noMatch ?? "allow" : decideNoMatch(draft, hasGap: gap != nil))
        }
        var result = draft.convert(settings, by: ConfigurationFields.below("authorization"), Self.rootPolicy)
        let allows = result["no_match"]?.text == "allow"
        if !allows || chain.gap != nil { result["no_match"] = .text("deny") }
        if let gap = chain.gap {
            if allows {
                draft.changes.append("no_match is deny instead of allow, since the rules of \(gap.object) are missing.")
            }
            result[ImportPin.key] = .text("no_match")
        }
        if result["no_match"]?.text == "allow" {
            result["allow_remote_sys"] = .flag(true)
            // EMQX's default list denies `$SYS/#` to other machines.
            if !isExhaustive {
                draft.risks += usesDefaultList ? [.allowsUnmatched] : [.allowsUnmatched, .remoteSystemTopics]
            }
        }
        // It also applies to the sources that scripts add later.
        result["match_dollar"] = .flag(input.version.wildcardsMatchDollar == true)
        if input.version.wildcardsMatchDollar == true { draft.risks.append(.wildcardsMatchDollar) }
        if draft.blockers.isEmpty { draft.accept() } else { draft.reject("Requests without a rule are denied.") }
        if !chain.entries.isEmpty { result["sources"] = .list(chain.entries) }
        return result
    }

    /// The unread part that may have other sources than the input.
    private func unknownSources() -> String? {
        // Variables such as `…SOURCES__1__TYPE` change single entries of a list that may have more.
        let isComplete = input.overridingSettings.at("authorization.sources")?.kind == .list
        guard !isComplete, let part = input.unread.first else { return nil }
        input.unread.failClosed("Its access rules are unknown, so every request is denied.")
        return part
    }

    /// - Parameter gap: what may deny requests before the first source.
    private func convert(sources: [Setting], after gap: String?) -> AccessChain {
        var chain = AccessChain(.authorization)
        if let gap { chain.beginWithGap(gap, before: sources.count) }
        for (index, source) in sources.enumerated() {
            let draft = Draft("authorization.sources.\(index + 1)", source, context)
            let hasFallback = noMatch != "deny" || sources[(index + 1)...].contains(where: \.isEnabled)
            if hasFallback, let note = Self.endOfChain(at: source["type"]?.text ?? "") { draft.changes.append(note) }
            add(source, draft, to: &chain)
        }
        if gap != nil { chain.skip() }
        for list in lists.unused {
            let reason = "No source of authorization.sources uses it. Add a file source in EMQX's configuration."
            context.report.add(list.name, .leftOut, reason, at: nil)
        }
        return chain
    }

    /// How a source that fails differs from EMQX's, if something could allow the request after it.
    private static func endOfChain(at type: String) -> String? {
        if type == "http" {
            return
                "No response, or one such as 403 or 404, denies access; EMQX goes on to the next source and no_match. "
                + "Have the service return 200 with {\"result\": \"ignore\"} to pass a request on."
        }
        guard ConfigurationFields.variant(type, of: "authorization.sources").map(DatabaseOptions.isDatabase) == true
        else { return nil }
        return "A failed query or a malformed row denies access; EMQX goes on to the next source and no_match."
    }

    private func decideNoMatch(_ draft: Draft, hasGap: Bool) -> String {
        let isOverriding = input.overridingSettings.at("authorization.no_match") != nil
        if input.unread.first != nil, !isOverriding, !isExhaustive, !hasGap {
            input.unread.failClosed("Its no_match is unknown, so requests without a rule are denied.")
            return "deny"
        }
        if let noMatch { return noMatch }
        if usesDefaultList { return input.isHardened ? "deny" : "allow" }
        guard input.hasConfigurationFile else {
            draft.changes.append("The input does not have no_match, so requests without a rule are denied.")
            return "deny"
        }
        let denies = input.version.deniesByDefault
        if denies == true { draft.changes.append("no_match is deny, the default since EMQX 6.0.") }
        if denies == nil, !isExhaustive {
            draft.changes.append(
                "\(input.version.uncertainty), so no_match is deny, as since EMQX 6.0. "
                    + "For EMQX 5's allow, import with --emqx-version.")
        }
        return denies == false ? "allow" : "deny"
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
        HTTPOptions.simplify(&source, by: fields, of: .authorization, draft)
        guard draft.blockers.isEmpty else { return chain.add(source, from: original, draft) }
        if fields.field(named: "match_dollar") != nil {
            source["match_dollar"] = .flag(input.version.wildcardsMatchDollar == true)
            if input.version.wildcardsMatchDollar == nil {
                draft.changes.append(
                    "\(input.version.uncertainty), so a row that allows # or + does not cover $SYS/…, as since EMQX 5.8.2."
                )
            }
        }
        let entry = draft.convert(source, by: fields, Self.policy)
        let loaded = draft.validate(in: .nested(["authorization", "sources"], .list([entry])))
        do { try loaded?.access.authorization.sources.first?.check { _ in nil } } catch {
            draft.blockers.append("\(error)".asSentence)
        }
        let lacksRules = type == "built_in_database" && input.tables[MnesiaTable.accessRules] == nil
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
        var original: String?
        do {
            if let list = try accessList(of: source, draft) {
                // A failed copy leaves an empty file, which must not open all topics.
                if list.bytes.isEmpty { draft.blockers.append("\(list.name) is empty. Copy it again.") }
                let converter = AccessListConverter(draft: draft, isDefault: list.name == Self.defaultName)
                let terms = try ErlangTerm.parse(list)
                rules = converter.convert(terms)
                if converter.needsNoConversion(terms.map(\.term)) {
                    original = String(validating: list.bytes, as: UTF8.self)
                }
                if source.isEnabled, rules.contains(where: { $0.keys == ["permission"] }) { isExhaustive = true }
                let last = rules.first {
                    $0.keys.allSatisfy(["permission", "topics", "match_dollar"].contains)
                        && $0["topics"]?.items.contains { $0.text == "#" } != false
                }
                if last?["permission"]?.text == "allow" { draft.risks.append(.allowsAll) }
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
        context.originalAccessLists[path] = original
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
        let path = source["path"]?.text ?? AccessListFinder.defaultPath
        if let list = try lists.take(path) {
            context.usesInput = true
            draft.changes.append("The rules of \(list.name) are converted to YAML.")
            return list
        }
        // The official image's file is known if the container's mounts are.
        let isOfficial = source["path"] == nil || input.ports != nil && Self.officialPaths.contains(path)
        guard isOfficial, !lists.replacesDefault, !input.unread.mayReplaceFiles else {
            let copy = AccessListFinder.end(of: path.replacing("${EMQX_ETC_DIR}", with: "etc"))
            draft.blockers.append(
                "The file \(source["path"]?.text ?? "acl.conf") cannot be read. Copy it to \(copy), and add that as an input."
            )
            return nil
        }
        usesDefaultList = usesDefaultList || source.isEnabled
        draft.changes.append("It has the rules of EMQX's default acl.conf. If you changed that file, import it too.")
        if noMatch == "deny", !input.isHardened {
            draft.changes.append(
                "That file's last rule, {allow, all}, is not written, so no_match = deny denies what EMQX allowed. "
                    + "Add your own rules, or set no_match to allow.")
        }
        return SourceFile(name: Self.defaultName, text: Self.defaultRules)
    }
}
