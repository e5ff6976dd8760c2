import ConfigSchema
import EMQXImport
import Testing

private let mysql = #"server = "127.0.0.1:1", database = d"#

struct `Import of databases and other servers` {
    /// Imports the text with a rule that has these actions.
    private func imported(_ text: String, actions: [String] = []) throws -> Imported {
        let rule = #"rule_engine.rules.r {sql = "SELECT * FROM \"t/#\"", actions = \#(actions)}"#
        return try Deployment(files: ["cluster.hocon": "\(text)\n\(rule)\n"]).imported()
    }

    @Test func `a template that does not load is left out with the error`() throws {
        let result = try imported(
            """
            bridges {
              mysql.a {\(mysql), sql = "INSERT INTO t_${qos} VALUES (1)"}
              redis_single.a {server = "127.0.0.1:1", command_template = ["${payload}", k]}
              influxdb_api_v1.a {database = d, write_syntax = "without_fields"}
            }
            """)
        #expect(result.leftOut == ["bridges.mysql.a", "bridges.redis_single.a", "bridges.influxdb_api_v1.a"])
        let hints = ["write an action for each", "name must be written out", "a line is measurement"]
        for (name, hint) in zip(result.leftOut, hints) { #expect(try result.notes(name).contains(hint)) }
    }

    @Test func `an action is imported only if its placeholders are filled in`() throws {
        func bridges(_ name: String, _ value: String) -> String {
            """
            bridges.mysql.\(name) {\(mysql), sql = "INSERT INTO t VALUES (\(value))"}
            bridges.redis_single.\(name) {server = "127.0.0.1:1", command_template = [SET, k, "\(value)"]}
            bridges.influxdb_api_v1.\(name) {database = d, write_syntax = "m v=\(value)"}

            """
        }
        let result = try imported(bridges("wide", "${payload.温度-1}") + bridges("index", "${payload.v[1]}"))
        let names = ["bridges.mysql.index", "bridges.redis_single.index", "bridges.influxdb_api_v1.index"]
        #expect(result.leftOut == names)
        for name in names { #expect(try result.notes(name).contains("${payload.v[1]} is not a placeholder")) }
    }

    @Test func `the report says where MySQL differs`() throws {
        let text = """
            connectors.mysql.m {\(mysql), ssl {enable = true, server_name_indication = disable}}
            actions.mysql.lax {connector = m, parameters.sql = "insert IGNORE into t values (${payload})"}
            actions.mysql.plain {connector = m, parameters.sql = "insert into t values (${payload}, 'ignore')"}
            """
        let result = try imported(text, actions: ["mysql:lax", "mysql:plain"])
        let statuses = try ["lax", "plain"].map { try result.item("actions.mysql.\($0)").status }
        #expect(statuses == [.changed, .imported])
        #expect(try result.notes("actions.mysql.lax").contains("makes a dead letter"))
        #expect(try result.notes("connectors.mysql.m.ssl.server_name_indication").contains("No server name is sent"))
    }

    private static let serverNames: [(String, [String])] = [
        ("localhost", []),
        ("other", ["connectors.http.c.ssl.server_name_indication"]),
    ]

    @Test(arguments: serverNames)
    func `a connector is imported with any server name`(name: String, leftOut: [String]) throws {
        let text = """
            connectors.http.c {url = "https://localhost:9", ssl {enable = true, server_name_indication = \(name)}}
            """
        #expect(try Deployment(files: ["emqx.conf": text]).imported().leftOut == leftOut)
    }

    private static let unsupportedEntries: [String] = [
        #"redis, redis_type = cluster, servers = "127.0.0.1:1,127.0.0.1:2", cmd = "HMGET ${username} password""#,
        #"redis, redis_type = single, server = "127.0.0.1:1", cmd = "HMGET ${zone} password""#,
        #"mysql, \#(mysql), query = "SELECT * FROM t WHERE zone = ${zone}""#,
        #"mysql, \#(mysql), query = "SELECT * FROM t", username = """#,
        #"mysql, \#(mysql), query = "SELECT * FROM t", ssl {enable = true, cacertfile = gone.pem}"#,
    ]

    @Test(arguments: unsupportedEntries)
    func `an entry that is left out closes its chain`(keys: String) throws {
        let text = """
            authentication = [{mechanism = password_based, backend = \(keys)}, {mechanism = jwt, secret = key}]
            authorization {no_match = allow, sources = [{type = \(keys)}, {type = file, rules = "{allow, all}."}]}
            """
        let result = try Deployment(files: ["emqx.conf": text]).imported()
        let entries = ["authentication.1", "authentication.2", "authorization.sources.1", "authorization.sources.2"]
        #expect(result.leftOut == entries && result.noMatch == "deny")
        let authenticators: [YAMLNode] = result.settings?["authentication"]?.items ?? []
        let backends: [String?] = authenticators.filter { $0["enable"]?.text != "false" }.map { $0["backend"]?.text }
        #expect(backends == ["built_in_database"])
        let sources: [YAMLNode] = result.settings?.at("authorization", "sources")?.items ?? []
        let enabled: [String?] = sources.map { $0["enable"]?.text }
        #expect(enabled == ["false", "false"])
    }

    private static let queries: [(String, String?, Bool)] = [
        ("SELECT * FROM acl WHERE name = '%u'", "write ${username}", true),
        ("SELECT * FROM acl WHERE FROM_UNIXTIME(at) < NOW() AND id = '%c'", "write ${clientid}", true),
        ("SELECT allow, ipaddr, access, topic FROM acl WHERE name = ${username}", "columns allow and access", true),
        ("SELECT * FROM acl WHERE name = ${username} AND kind LIKE '%a'", "write ${peerhost}", false),
        ("SELECT * FROM acl WHERE month = DATE_FORMAT(NOW(), '%c') AND kind LIKE '%car%'", nil, false),
        ("SELECT IF(allow, 'allow', 'deny') permission, ELT(access, 'subscribe') action, topic FROM acl", nil, false),
    ]

    @Test(arguments: queries)
    func `a query of EMQX 4 is not reported as imported`(query: String, advice: String?, isLeftOut: Bool) throws {
        let text = #"authorization {no_match = allow, sources = [{type = mysql, \#(mysql), query = "\#(query)"}]}"#
        let result = try Deployment(files: ["emqx.conf": text]).imported()
        let notes = try result.notes("authorization.sources.1")
        #expect(result.leftOut == (isLeftOut ? ["authorization.sources.1"] : []), "\(notes)")
        if let advice { #expect(notes.contains(advice)) } else { #expect(!notes.contains("EMQX 4")) }
        #expect(result.noMatch == (isLeftOut ? "deny" : "allow"))
    }
}
