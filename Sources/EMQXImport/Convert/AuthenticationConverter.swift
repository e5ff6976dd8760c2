import Access
import EMQXSyntax

/// Converts `authentication`.
struct AuthenticationConverter {
    private let context: ImportContext

    private static let policy = KeyPolicy(
        inert: ["pool_type", "max_retries", "retry_interval"],
        optional: HTTPOptions.optionalKeys + ["pool_size", "request_timeout", "refresh_interval"])

    init(_ context: ImportContext) { self.context = context }

    func convert() -> [Setting] {
        let builtIn = Setting.map(["mechanism": .text("password_based"), "backend": .text("built_in_database")])
        var chain = AccessChain(placeholder: builtIn)
        for (index, source) in (context.source.take("authentication")?.elements ?? []).enumerated() {
            let draft = Draft("authentication.\(index + 1)", source, context)
            var own = source
            own["enable"] = nil
            let deniesOthers = own.take("on_missing_jwt")?.text == "deny"
            chain.add(convert(own, draft), from: source, draft, isComplete: !deniesOthers)
        }
        guard let gap = chain.gap, !chain.entries.contains(where: \.isEnabled) else { return chain.entries }
        context.usesInput = true
        context.report.add(
            "authentication", .changed,
            "An empty built-in database rejects every client. Add users with `sluice ctl users add`.", at: nil)
        var entries = chain.entries
        entries[gap.index]["enable"] = nil
        return entries
    }

    private func convert(_ original: Setting, _ draft: Draft) -> Setting {
        var source = original
        let mechanism = source["mechanism"]?.text ?? ""
        let backend = source["backend"]?.text ?? "built_in_database"
        let kind =
            mechanism == "password_based" || backend != "built_in_database" ? "\(mechanism), \(backend)" : mechanism
        guard backend != "file", let fields = ConfigurationFields.variant(kind, of: "authentication") else {
            draft.blockers.append(
                "Sluice has no authenticator \"\(kind)\". Ask your user store through the http backend, "
                    + "or import its users with `sluice ctl users import`.")
            return source
        }
        HTTPOptions.simplify(&source, draft)
        let users = source.take("bootstrap_file")
        var entry = draft.convert(source, by: fields, Self.policy)
        if mechanism == "jwt" {
            checkToken(entry, draft)
        } else if backend == "built_in_database" {
            // Without a name, Sluice reads imported hashes as SHA-256.
            if source["password_hash_algorithm"]?["name"]?.text == "pbkdf2" {
                entry.merge(.nested(["password_hash_algorithm", "name"], .text("pbkdf2")))
            }
            draft.changes.append("Users in EMQX's database are not imported. Add them with `sluice ctl users import`.")
        }
        check(entry, draft)
        return users.map { adding(bootstrapFile: $0, to: entry, draft) } ?? entry
    }

    private func checkToken(_ entry: Setting, _ draft: Draft) {
        if entry["use_jwks"]?.isTrue == true, entry["endpoint"]?.text.hasPrefix("http") != true {
            draft.blockers.append("The endpoint of the JWK set must be a URL.")
        }
        if entry["from"]?.text == "username" {
            draft.changes.append("Access lists and rules see the token's sub as the user name, not the token.")
        }
    }

    private func check(_ entry: Setting, _ draft: Draft) {
        guard let settings = draft.validate(in: .map(["authentication": .list([entry])]))?.access.authenticators.first
        else { return }
        do { try settings.check(readFile: context.environment(adding: draft.files).readFile) } catch {
            draft.blockers.append("\(error)".asSentence)
        }
    }

    private func adding(bootstrapFile written: Setting, to entry: Setting, _ draft: Draft) -> Setting {
        guard !written.isBlank, draft.blockers.isEmpty else { return entry }
        guard let file = context.locator.find(written.text) else {
            draft.omit("bootstrap_file", Draft.notFound(written.text, "bootstrap_file"), at: written.place)
            return entry
        }
        var extended = entry
        let suffix = file.name.hasSuffix(".json") ? ".json" : ".csv"
        extended["bootstrap_file"] = .text(draft.attach(file.bytes, named: "users", suffix: suffix, isSecret: true))
        check(extended, draft)
        guard draft.blockers.isEmpty else {
            draft.omit("bootstrap_file", "\(file.path): \(draft.blockers.joined(separator: " "))", at: written.place)
            draft.blockers = []
            draft.files.removeLast()
            return entry
        }
        draft.changes.append("The bootstrap_file is copied from \(file.path).")
        return extended
    }
}
