import Buffers
import RuleEngine

/// The body of an error, in the forms of all versions. It may quote rows.
///
///     1        {"error": "…"}
///     2        {"code": "…", "message": "…"}, in the cloud also with "line"
///     3        {"error": "…", "data": [{"line_number": 2, "error_message": "…"}]}, also with one object as "data"
///              on version 2's route also {"code": "…", "message": "write buffer error: …"}
///     others   plain text
struct InfluxDBMessage {
    let text: [UInt8]
    /// The refused lines of the request, from 1, each with its own cause if it has one. There may be more.
    private(set) var lines: [(number: Int, cause: [UInt8])] = []
    /// Whether InfluxDB 3 Core or Enterprise has refused a line.
    let isOfVersion3: Bool

    /// About one of the ``lines``.
    init(_ line: (number: Int, cause: [UInt8])) {
        text = line.cause
        lines = [line]
        isOfVersion3 = true
    }

    init(_ body: Bytes) {
        let arena = Arena()
        defer { withExtendedLifetime(arena) {} }
        arena.admit(inputBytes: body.count)
        func member(_ name: StaticString, of value: Value) -> Value { value.member(Value.atom(name).bytes) }
        let json = (try? JSON.decode(body, in: arena)) ?? .undefined
        let data = member("data", of: json)
        let entries = data.kind == .array ? Array(data.elements) : [data]
        let texts =
            [member("error", of: json), member("message", of: json)] + entries.map { member("error_message", of: $0) }
        let joined = Array(texts.filter(\.isText).map { Array($0.bytes) }.joined(separator: ": ".utf8))
        text = joined.isEmpty ? Array(body) : joined
        lines = entries.compactMap { entry in
            let (number, cause) = (member("line_number", of: entry), member("error_message", of: entry))
            return number.kind == .integer ? (number.integer, cause.isText ? Array(cause.bytes) : []) : nil
        }
        isOfVersion3 = !lines.isEmpty || text.starts(with: "write buffer error: ".utf8)
        if case let line = member("line", of: json), line.kind == .integer { lines.append((line.integer, [])) }
    }

    /// Whether version 3 has named all refused lines.
    var namesAllLines: Bool { !lines.isEmpty && text.starts(with: "partial write of line protocol occurred".utf8) }

    var description: String { String(decoding: text, as: UTF8.self) }

    /// The phrase that comes first, since a later one may be a part of a quoted row.
    func first(of phrases: [String]) -> String? {
        let start = text.prefix(1024)
        let found = phrases.compactMap { phrase in start.firstRange(of: phrase.utf8).map { (phrase, $0.lowerBound) } }
        return found.min { $0.1 < $1.1 }?.0
    }

    /// The parts of the text between each mark and the next; nil unless it has all marks in this order.
    func parts(between marks: String...) -> [[UInt8]]? {
        var rest = text[...]
        var parts: [[UInt8]] = []
        for mark in marks {
            guard let range = rest.firstRange(of: mark.utf8) else { return nil }
            parts.append(Array(rest[..<range.lowerBound]))
            rest = rest[range.upperBound...]
        }
        return Array(parts.dropFirst())
    }

    /// Of versions 1 and 2: a number of points that were not stored. Only one shard is reported, so there may be more.
    var dropped: Int? {
        guard let range = text.ranges(of: " dropped=".utf8).last else { return nil }
        return Int(String(decoding: text[range.upperBound...].prefix { $0 &- 0x30 <= 9 }, as: UTF8.self))
    }
}
