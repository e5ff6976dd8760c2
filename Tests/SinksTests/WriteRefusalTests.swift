import Buffers
import Testing

@testable import Sinks

struct `A refusal of InfluxDB 3` {
    private static let conflict =
        "invalid column type for column 'v', expected iox::column_type::field::float, got iox::column_type::field::string"
    private static let throughVersion2 = #"{"message":"write buffer error: line protocol parse failed: \#(conflict)"}"#

    private static func line(_ number: Int, _ cause: String = conflict) -> String {
        #"{"error_message":"\#(cause)","line_number":\#(number),"original_line":"m,sensor=t/1 v=12345"}"#
    }

    private static func partial(_ lines: [String]) -> String {
        #"{"error":"partial write of line protocol occurred","data":[\#(lines.joined(separator: ","))]}"#
    }

    private static func errors(_ answer: String, among rows: [String]) -> [Int: ServerError] {
        let message = Array(answer.utf8).withUnsafeBytes { InfluxDBMessage($0) }
        return Array(rows.map { $0 + "\n" }.joined().utf8).withUnsafeBytes { all in
            var end = 0
            let bodies = rows.map { row in
                end += row.utf8.count + 1
                return Bytes(rebasing: all[(end - row.utf8.count - 1)..<end])
            }
            return WriteRefusal(status: 400, message, fieldKeys: []).rows(among: bodies)
        }
    }

    @Test func `of one type conflict points to all rows that have it`() {
        let rows = ["m v=1 1", #"m v="a" 2"#, #"m w="a" 3"#, #"m v="b" 4"#]
        #expect(Self.errors(Self.throughVersion2, among: rows).keys.sorted() == [1, 3])
        let throughVersion1 = #"{"error":"line protocol parsing error","data":\#(Self.line(2))}"#
        #expect(Self.errors(throughVersion1, among: rows + [#"n v="a" 5"#]).keys.sorted() == [1, 3])
    }

    @Test func `without a line blames no row if several measurements have the field`() {
        #expect(Self.errors(Self.throughVersion2, among: ["m v=1 1", #"m v="a" 2"#, #"n v="a" 3"#]).isEmpty)
    }

    @Test func `of several lines gives each row its own cause`() {
        let answer = Self.partial([Self.line(3), Self.line(5, "too many columns")])
        let errors = Self.errors(answer, among: ["n s=\"a\nb\" 1", "n w=1 2\nm v=\"a\" 2", "m v=1 3", "m x=1 4"])
        #expect(errors.mapValues(\.code) == [1: "field_type_conflict", 3: "HTTP 400"])
        #expect(errors[3]?.message == "too many columns")
    }

    @Test func `of a line that was not sent blames no row`() {
        #expect(Self.errors(Self.partial([Self.line(1), Self.line(3)]), among: ["m v=1 1", "m v=1 2"]).isEmpty)
    }

    @Test func `may name every line of a large request`() {
        let errors = Self.errors(
            Self.partial((1...20_000).map { Self.line($0) }), among: Array(repeating: #"m v="a" 1"#, count: 20_001))
        #expect(errors.count == 20_000 && errors[0]?.message == Self.conflict)
    }
}
