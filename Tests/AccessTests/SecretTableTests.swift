import Testing

@testable import Access

struct SecretTableTests {
    private func setting(_ name: String, _ value: String) -> SecretTable.Change {
        .set(name, StoredSecret(value: value, updatedAt: 1, updatedBy: "ann"))
    }

    @Test func `rows carry a table to another node, and replace what it had`() throws {
        let (table, other) = (try SecretTable(path: nil), try SecretTable(path: nil))
        try table.apply([setting("PEM", "a\n密钥\n"), setting("B", "b")])
        try other.apply([setting("OWN", "c")])
        try other.take(table.rows, replacesAll: true)
        #expect(other.secrets == table.secrets)
        try other.take(table.rows(for: [.remove("B")]), replacesAll: false)
        #expect(other.secrets.mapValues(\.value) == ["PEM": "a\n密钥\n"])
    }

    @Test(arguments: [
        ("", "v"), ("a b", "v"), ("-a", "v"), (String(repeating: "a", count: 129), "v"), ("a", ""), ("a", "v\u{0}"),
        ("a", "v${x}w"), ("a", String(repeating: "v", count: SecretTable.maxValueBytes + 1)),
    ])
    func `an invalid name or value is refused`(name: String, value: String) throws {
        let table = try SecretTable(path: nil)
        #expect(throws: AccessFailure.self) { try table.apply([setting(name, value)]) }
        #expect(table.secrets.isEmpty)
    }

    @Test func `a full table takes new values, but no new names`() throws {
        let table = try SecretTable(path: nil)
        try table.apply((0..<SecretTable.maxCount).map { setting("S\($0)", "v") })
        #expect(throws: AccessFailure.self) { try table.apply([setting("more", "v")]) }
        try table.apply([setting("S0", "new")])
        #expect(table.secrets["S0"]?.value == "new")
    }

    @Test func `the longest value fits into a cluster's row`() throws {
        let value = String(repeating: "\"", count: SecretTable.maxValueBytes)
        let rows = try SecretTable(path: nil).rows(for: [setting("a", value)])
        #expect(try #require(rows[0].value).count <= 16 * 1024)
    }
}
