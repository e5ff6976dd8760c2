import Access
import Testing

@testable import AccessBackends

struct PostgreSQLTemplateTests {
    private func template(_ text: String) throws -> PostgreSQLTemplate {
        try PostgreSQLTemplate(QueryText(key: "query", text: text, purpose: .login))
    }

    @Test(arguments: [
        "/* the user's row */", "/* a /* b */ it's */", "-- it's\n", "$$it's$$", "$a$ $$ ' $a$", #"E'it\'s'"#,
        #""it's""#, "'it''s'", "'--'", "a$b$",
    ])
    func `a placeholder after a comment, a string or a name is a parameter`(before: String) throws {
        for placeholder in ["${username}", "'${username}'"] {
            #expect(try template("SELECT \(before) WHERE u = \(placeholder)").sql == "SELECT \(before) WHERE u = $1")
        }
    }

    @Test(arguments: [
        "'a${username}'", "$$${username}$$", "$a$ '${username}' $a$", #"E'\'${username}'"#,
        "/* it's */ 'a${username}'",
    ])
    func `a placeholder inside a string is refused`(text: String) {
        let failure = #expect(throws: AccessFailure.self) { try template("SELECT \(text)") }
        #expect(failure?.description.contains("is inside a string") == true)
    }

    @Test func `a comment does not hide a comparison`() throws {
        #expect(try template("SELECT p FROM t WHERE u = /* the name */ ${username}").compared == [0])
    }
}
