import Testing

@testable import Sinks

struct MySQLUpsertTests {
    @Test(arguments: [
        ("id = id", [], false), ("`Id` = t . id , n = n", [], false), ("id = LAST_INSERT_ID ( id )", [], false),
        ("a = VALUES ( a ) , b = IF ( x , ? , 2 )", ["a", "b"], false), ("a = new . a", ["a"], false),
        ("n = n + 1", ["n"], true), ("n = GREATEST ( t . n , VALUES ( n ) )", ["n"], true),
    ])
    func `finds the columns that an upsert may change`(assignments: String, columns: [String], accumulates: Bool) throws
    {
        let tokens = "INSERT INTO t VALUES ( ? ) ON DUPLICATE KEY UPDATE \(assignments)".split(separator: " ").map {
            MySQLShape.Token(written: String($0), source: 0..<0, output: 0..<0)
        }
        let upsert = try #require(MySQLUpsert(tokens, table: "t"))
        #expect(upsert.columns == Set(columns) && upsert.accumulates == accumulates)
    }
}
