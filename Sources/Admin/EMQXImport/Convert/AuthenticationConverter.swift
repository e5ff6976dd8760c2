import Access
import ConfigSchema
import EMQXSyntax

/// Converts an `authentication` list: the node's, or a listener's.
struct AuthenticationConverter {
    private let context: ImportContext

    private static let policy = KeyPolicy(
        inert: DatabaseOptions.inertKeys + HTTPOptions.inertKeys,
        inertValues: ["max_fail_count": "5", "autogenerate_password": "false"],
        optional: HTTPOptions.optionalKeys + [
            "pool_size", "request_timeout", "query_timeout", "connect_timeout", "refresh_interval",
            "autogenerate_password",
        ])
    /// EMQX reads this file unless its configuration names another.
    private static let defaultBootstrapFile = "${EMQX_ETC_DIR}/auth-built-in-db-bootstrap.csv"

    init(_ context: ImportContext) { self.context = context }

    /// Whether the input has the table of built-in users.
    private var hasUsers: Bool { context.input.tables[MnesiaTable.users] != nil }

    /// Converts the node's list. While it is unknown, every client is rejected.
    func convertRoot(allowsAnonymous: Bool) -> [Setting] {
        let input = context.input
        reportSettings()
        let list = context.source.take("authentication")
        let isEmpty = list?.elements.contains(where: \.isEnabled) != true
        // Variables such as `…AUTHENTICATION__1__SECRET` change single keys of entries that may have more.
        let isComplete = input.overridingSettings["authentication"].map { $0.kind == .list || $0["mechanism"] != nil }
        if let part = input.unread.first, isEmpty || isComplete != true {
            input.unread.failClosed("Its authenticators are unknown, so every client is rejected.")
            return convert(list, of: nil, after: part)
        }
        let needsOne = isEmpty && input.isHardened && !allowsAnonymous
        return convert(list, of: nil, after: needsOne ? "the hardened security profile" : nil)
    }

    /// - Parameters:
    ///   - listener: nil for the node's list.
    ///   - gap: what may reject clients before the list's first entry.
    func convert(_ list: Setting?, of listener: (kind: String, name: String)?, after gap: String? = nil) -> [Setting] {
        let object = (listener.map { "listeners.\($0).\($1)." } ?? "") + "authentication"
        let group = listener.map { "\($0):\($1)" } ?? SeedConverter.globalGroup
        var chain = AccessChain(.authentication)
        let sources = list?.elements ?? []
        if let gap { chain.beginWithGap(gap, before: sources.count) }
        for (index, source) in sources.enumerated() {
            let draft = Draft("\(object).\(index + 1)", source, context)
            var own = source
            own["enable"] = nil
            let deniesByDefault = context.input.isHardened && own["mechanism"]?.text == "jwt"
            let deniesOthers = own.take("on_missing_jwt").map { $0.text == "deny" } ?? deniesByDefault
            let entry = convert(own, draft, group: source.isEnabled ? group : nil)
            if sources[(index + 1)...].contains(where: \.isEnabled), let note = Self.endOfChain(at: own) {
                draft.changes.append(note)
            }
            chain.add(entry, from: source, draft, isComplete: !deniesOthers)
        }
        if gap != nil { chain.skip() }
        guard let gap = chain.gap, !chain.entries.contains(where: \.isEnabled) else { return chain.entries }
        context.usesInput = true
        // The built-in users may be another chain's.
        let listeners = context.source["listeners"]?.entries.flatMap(\.value.entries) ?? []
        let isTaken =
            context.builtInUsers != nil || listener != nil || listeners.contains { $0.value["authentication"] != nil }
        context.report.add(
            object, .changed,
            isTaken
                ? "An empty password file rejects every client."
                : "An empty built-in database rejects every client. Add users with `sluice ctl users add`.", at: nil)
        var entries = chain.entries
        entries[gap.index]["enable"] = nil
        if isTaken { entries[gap.index].merge(.map(["backend": .text("file"), "path": .text("/dev/null")])) }
        return entries
    }

    /// Reports EMQX 6's `authentication_settings`, none of which Sluice has.
    private func reportSettings() {
        guard var settings = context.source.take("authentication_settings"), !settings.isBlank else { return }
        let draft = Draft("authentication_settings", settings, context)
        if settings.take("ignore_backend_failures")?.isTrue == true {
            draft.blockers.append(
                "With ignore_backend_failures, EMQX asks the next authenticator while a service or database is down. "
                    + "Sluice rejects the client, so put the authenticators that must work then first.")
        }
        _ = draft.convert(settings, by: FieldSet(draft.object, []), KeyPolicy(inert: ["node_cache"]))
        if draft.blockers.isEmpty { draft.accept() } else { draft.reject() }
    }

    /// How an entry that fails differs from EMQX's, if others follow it.
    private static func endOfChain(at entry: Setting) -> String? {
        if entry["backend"]?.text == "http" {
            return
                "A response such as 401 or 404, or no response, rejects the client; EMQX asks the next authenticator. "
                + "Have the service return 200 with {\"result\": \"ignore\"} for names it does not know, or put it last."
        }
        guard fields(of: entry).map(DatabaseOptions.isDatabase) == true else { return nil }
        return "A failed query rejects the client; EMQX asks the next authenticator. "
            + "Put it last if other clients must connect while the database is down."
    }

    /// As the reference titles it.
    private static func kind(of entry: Setting) -> String {
        let mechanism = entry["mechanism"]?.text ?? ""
        let backend = entry["backend"]?.text ?? "built_in_database"
        return mechanism == "password_based" || backend != "built_in_database" ? "\(mechanism), \(backend)" : mechanism
    }

    private static func fields(of entry: Setting) -> FieldSet? {
        entry["backend"]?.text == "file" ? nil : ConfigurationFields.variant(kind(of: entry), of: "authentication")
    }

    /// - Parameter group: EMQX's name of the chain; nil if the entry is disabled.
    private func convert(_ original: Setting, _ draft: Draft, group: String?) -> Setting {
        var source = original
        let mechanism = source["mechanism"]?.text ?? ""
        guard let fields = Self.fields(of: source) else {
            draft.blockers.append(
                "Sluice has no authenticator \"\(Self.kind(of: source))\". Query your user store through the http backend, "
                    + "or import its users with `sluice ctl users import`.")
            return source
        }
        HTTPOptions.simplify(&source, by: fields, of: .authentication, draft)
        guard draft.blockers.isEmpty else { return source }
        let written = source.take("bootstrap_file")
        var entry = draft.convert(source, by: fields, Self.policy)
        if mechanism == "jwt" { checkToken(&entry, draft) }
        // Without a name, Sluice reads imported hashes as SHA-256.
        if source["password_hash_algorithm"]?["name"]?.text == "pbkdf2" {
            entry.merge(.nested(["password_hash_algorithm", "name"], .text("pbkdf2")))
        }
        guard let users = check(entry, draft)?.builtInUsers else { return entry }
        if let group, let hashes = users.importedHashes {
            guard context.builtInUsers == nil else {
                draft.blockers.append(
                    "Sluice has one table of built-in users, and another chain uses it. Use backend: file.")
                return entry
            }
            context.builtInUsers = (group, hashes)
        }
        if !hasUsers || mechanism == "scram" {
            draft.changes.append(
                "Users in EMQX's database are not imported. "
                    + (mechanism == "scram"
                        ? "Add them with `sluice ctl users add`." : "Add an `emqx ctl data export` to the inputs."))
        }
        return mechanism == "scram" ? entry : adding(bootstrapFile: written, to: entry, draft)
    }

    private func checkToken(_ entry: inout Setting, _ draft: Draft) {
        if entry["use_jwks"]?.isTrue == true, entry["endpoint"]?.text.hasPrefix("http") != true {
            draft.blockers.append("The endpoint of the JWK set must be a URL.")
        }
        if entry["from"]?.text == "username" {
            entry["keep_token_as_username"] = .flag(true)
            draft.changes.append(
                "As in EMQX, rules and archives see the token as the user name. Without keep_token_as_username they see its sub."
            )
        } else {
            entry["verify_sub"] = .flag(false)
            if entry["verify_claims"]?.containsText(where: { $0 == "${username}" }) != true {
                draft.risks.append(.unboundToken)
            }
        }
    }

    @discardableResult
    private func check(_ entry: Setting, _ draft: Draft) -> AuthenticatorSettings? {
        guard let settings = draft.validate(in: .map(["authentication": .list([entry])]))?.access.authenticators.first
        else { return nil }
        do { try settings.check(readFile: context.environment(adding: draft.files).readFile) } catch {
            draft.blockers.append("\(error)".asSentence)
        }
        return draft.blockers.isEmpty ? settings : nil
    }

    private func adding(bootstrapFile written: Setting?, to entry: Setting, _ draft: Draft) -> Setting {
        let path = written?.text ?? Self.defaultBootstrapFile
        let isRead = written != nil || context.input.version.mayRead(InputFile(path: path, bytes: []).name)
        guard !path.isEmpty, isRead else { return entry }
        let files = context.input.files
        let isDefault = path == Self.defaultBootstrapFile
        guard let file = isDefault ? files.findOriginal(path) : files.find(path) else {
            if !isDefault {
                draft.omit("bootstrap_file", Draft.notFound(path, "bootstrap_file"), at: written?.place)
            }
            return entry
        }
        var extended = entry
        let suffix = file.name.hasSuffix(".json") ? ".json" : ".csv"
        extended["bootstrap_file"] = .text(draft.attach(file.bytes, named: "users", suffix: suffix, isSecret: true))
        check(extended, draft)
        guard draft.blockers.isEmpty else {
            draft.omit("bootstrap_file", "\(file.path): \(draft.blockers.joined(separator: " "))", at: written?.place)
            draft.blockers = []
            draft.files.removeLast()
            return entry
        }
        draft.changes.append("The bootstrap_file is copied from \(file.path).")
        return extended
    }
}
