import Access
import Buffers
import ConfigSchema
import JSONTree
import Testing

struct ClaimedRulesTests {
    private func rules(_ claim: String) throws -> AccessRules {
        try AccessRules(claim: try #require(JSONValue(Array(claim.utf8))))
    }

    private func mayPublish(_ topic: String, by rules: AccessRules?, as username: String = "ann") -> Bool {
        let client = ClientAccess(clientID: "c", username: username)
        return Array(topic.utf8).withUnsafeBytes { rules?.decide(client, AccessRequest(.publish, topic: $0)) } == true
    }

    @Test(arguments: [
        #"[{"permission":"allow","action":"publish","topic":"all"}]"#,
        #"[{"permission":"allow","action":"all","topics":"all"}]"#,
        #"[{"permission":"allow","action":"pub","topics":["all"]}]"#, #"{"pub":"all"}"#, #"{"all":["all"]}"#,
    ])
    func `in a claim, all is the topic of that name`(claim: String) throws {
        let rules = try rules(claim)
        #expect(["all", "other", "$SYS/x"].map { mayPublish($0, by: rules) } == [true, false, false])
    }

    @Test func `a denial of all covers every topic`() throws {
        let rules = try rules(
            #"[{"permission":"deny","action":"all","topic":"all"},{"permission":"allow","action":"all","topic":"t"}]"#)
        #expect(!mayPublish("t", by: rules))
    }

    @Test(arguments: [
        #"[{"permission":"allow","action":"publish"}]"#, #"[{"permission":"deny","action":"all"}]"#,
        #"[{"permission":"allow","topic":"t"}]"#, #"[{"permission":"allow","action":null,"topic":"t"}]"#,
        #"[{"permission":"allow","action":"all","topic":null}]"#,
        #"[{"permission":"allow","action":"all","topic":""}]"#,
        #"[{"permission":"allow","action":"all","topics":[]}]"#, #"[{"action":"all","topic":"t"}]"#,
        #"[{"permission":"allow","action":"all","topic":"a","topics":["b"]}]"#, #"{"pub":null}"#, #"{"publish":["t"]}"#,
        "null", "true", #""all""#, "[null]",
    ])
    func `a claim with a missing or malformed part is refused`(claim: String) {
        #expect(throws: AccessRuleError.self) { try rules(claim) }
    }

    @Test func `an expired client is no superuser and its rules deny everything, also when stored`() throws {
        let client = ClientAccess(clientID: "c", isSuperuser: true, ownRules: try rules(#"{"pub":["t"]}"#)).expired
        let stored = try rules(try #require(client.ownRules).claim)
        #expect(!client.isSuperuser && !mayPublish("t", by: client.ownRules) && !mayPublish("t", by: stored))
        #expect(ClientAccess(clientID: "c").expired.ownRules == nil)
    }

    @Test func `an access list keeps its shorthands, and the spelling of numeric names`() throws {
        let text = "[{permission: allow, who: {username: 007}, qos: [0, 1], topics: all}]"
        let list = try #require(YAMLParser.parse(SourceFile(name: "acl", text: text)).documents.first)
        let rules = try AccessFile.rules(list, name: "acl")
        #expect(mayPublish("t", by: rules, as: "007") && !mayPublish("t", by: rules, as: "7"))
    }
}
