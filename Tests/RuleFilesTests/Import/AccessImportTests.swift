import EMQXImport
import Testing

private let ownTopics = "{allow, all, all, [\"own/${username}\"]}.\n"

struct `Import of access lists` {
    private static let missingLists: [(String, String)] = [
        ("data/authz/acl.conf", "etc/acl.conf"),
        ("data/authz/acl.conf", "acl.conf"),
        ("etc/rules.conf", "etc/acl.conf"),
        ("/srv/lists/acl.conf", "acl.conf"),
    ]

    @Test(arguments: missingLists)
    func `a missing access list is not replaced by another`(path: String, other: String) throws {
        let text = #"authorization.sources = [{type = file, path = "\#(path)"}]"#
        var deployment = Deployment(files: ["emqx.conf": text, other: "{allow, all}."])
        let result = try deployment.imported()
        #expect(try result.notes("authorization.sources.1").contains(path))
        #expect(result.noMatch == "deny" && result.files["acl.yaml"] == nil)
        deployment.add(path.split(separator: "/").suffix(2).joined(separator: "/"), ownTopics.utf8)
        #expect(try deployment.imported().files["acl.yaml"]?.contains("own/") == true)
    }

    @Test func `a mounted folder without its access list does not get the default one`() throws {
        let result = try Deployment(
            service: "volumes: ['./etc:/opt/emqx/etc']", beside: ["etc/emqx.conf": builtInUsers]
        ).imported()
        #expect(result.leftOut == ["authorization.sources.1"] && result.noMatch == "deny")
    }

    @Test func `rules for mounted topics are not applied to others`() throws {
        let text = "authorization.include_mountpoint = true"
        let result = try Deployment(files: ["emqx.conf": text, "acl.conf": "{allow, all}."]).imported()
        #expect(result.leftOut.contains("authorization.sources.1") && result.noMatch == "deny")
    }

    @Test func `the report names each rule that is stricter`() throws {
        let rules = """
            {deny, {user, "a"}, all, ["site/lab/#"]}.
            {allow, {user, "b"}, all, ["site/#"]}.
            {deny, all, subscribe, ["$SYS/#", "yard/gate"]}.
            {allow, all, subscribe, ["yard/+", "hall/#"]}.
            {deny, all}.
            """
        let result = try Deployment(files: ["acl.conf": rules]).imported()
        let changed = result.report.items.filter { $0.object.contains(".rules.") }
        #expect(changed.map(\.object) == ["authorization.sources.1.rules.3"])
        let note = changed.first?.notes.first ?? ""
        #expect(note.contains("yard/+ is refused") && note.contains("rule 4"))
    }
}

struct `Import of the defaults of each version` {
    private static let images: [(String, String?, String, Bool)] = [
        ("emqx/emqx:5.10.0", nil, "allow", false),
        ("emqx:5", nil, "allow", false),
        ("emqx/emqx:6.0.1", nil, "deny", false),
        ("emqx/emqx:latest", nil, "deny", true),
        ("emqx/emqx", "5.8.6", "allow", false),
    ]

    @Test(arguments: images)
    func `no_match follows the version`(image: String, version: String?, noMatch: String, asksForVersion: Bool) throws {
        let deployment = Deployment(service: "ports: [1883]", image: image, files: ["acl.conf": ownTopics])
        let result = try deployment.imported(version: version)
        #expect(result.passesStrict && result.noMatch == noMatch)
        #expect(try result.notes("authorization").contains("--emqx-version") == asksForVersion)
    }

    @Test func `the default list of EMQX 6 allows the rest`() throws {
        let result = try Deployment(service: "ports: [1883]", image: "emqx/emqx:6.0.1").imported()
        #expect(result.passesStrict && result.noMatch == "allow")
    }

    @Test func `the hardened profile needs a login and a rule`() throws {
        let service = "environment: {EMQX_SECURITY_PROFILE: hardened}"
        let text = try Deployment(service: service, image: "emqx/emqx:6.2.2").imported().config
        #expect(text.contains("built_in_database") && text.contains("no_match: deny") && !text.contains("0.0.0.0"))
    }

    @Test func `the override file of EMQX 5.0 wins over variables`() throws {
        let result = try Deployment(
            service: "environment: {EMQX_AUTHENTICATION: '[]'}", image: "emqx:5.0.20",
            files: ["cluster-override.conf": builtInUsers]
        ).imported()
        #expect(result.passesStrict && result.config.contains("password_based"))
    }

    @Test(arguments: [("5.7.1", false), ("5.8.4", true)])
    func `files that a version does not read grant nothing`(version: String, isRead: Bool) throws {
        let result = try Deployment(
            files: ["base.hocon": "listeners.tcp.default.enable_authn = false", "emqx.conf": builtInUsers],
            beside: ["auth-built-in-db-bootstrap.csv": "user_id,password\nada,pw\n"]
        ).imported(version: version)
        #expect(result.passesStrict && result.config.contains("enable_authn") == isRead)
        #expect(result.config.contains("bootstrap_file") == isRead)
    }

    private static let versions: [(String, Bool)] = [
        ("5.8.1", true),
        ("5.8.6", false),
        ("5.8.9", true),
        ("5.9.1", false),
        ("5.10.0", false),
        ("5", false),
        ("6", true),
    ]

    @Test(arguments: versions)
    func `allowing all covers system topics as in its version`(version: String, coversSystem: Bool) throws {
        let result = try Deployment(files: ["acl.conf": "{allow, all}."]).imported(version: version)
        let rules = try #require(result.files["acl.yaml"])
        #expect(rules.contains("topics") != coversSystem && !rules.contains("match_dollar"))
    }
}
