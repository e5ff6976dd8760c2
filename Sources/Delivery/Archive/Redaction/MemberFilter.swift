import Buffers
import RuleEngine

/// Copies valid JSON without the redacted members. All other values keep their text, so no number changes.
struct MemberFilter {
    /// Of JSON within JSON strings. Deeper JSON is treated like other text.
    private static let maxNesting = 3

    private let paths: MemberPaths
    private let json: Bytes
    /// The number of JSON strings around `json`.
    private let nesting: Int
    private let output: OutputBuffer
    private let arena: Arena
    /// The path to the current member, also through the JSON around `json`.
    private let keys: UnsafeMutableBufferPointer<Bytes>
    private var offset = 0
    private var hasRemoved = false

    /// - Parameters:
    ///   - parents: the names of the members around the JSON, with which a path may begin.
    ///   - scratch: its end is used and given back.
    /// - Returns: nil if nothing is to be removed.
    static func filtered(
        _ json: Bytes, _ paths: MemberPaths, below parents: UnsafeBufferPointer<Bytes> = .init(start: nil, count: 0),
        scratch: OutputBuffer, arena: Arena
    ) throws(EvaluationError) -> Value? {
        let keys = try arena.allocate(Bytes.self, count: parents.count + (JSON.maximumDepth + 1) * (maxNesting + 1))
        _ = keys.initialize(fromContentsOf: parents)
        var filter = MemberFilter(paths: paths, json: json, nesting: 0, output: scratch, arena: arena, keys: keys)
        return try filter.run(depth: parents.count)
    }

    static func isJSON(_ text: Bytes) -> Bool {
        do throws(EvaluationError) { try JSON.check(text) } catch { return false }
        return true
    }

    private mutating func run(depth: Int) throws(EvaluationError) -> Value? {
        let mark = output.count
        defer { output.truncate(to: mark) }
        try copyValue(depth: depth)
        return hasRemoved ? try arena.string(copying: Bytes(rebasing: output.bytes[mark...])) : nil
    }

    /// - Parameter depth: the number of objects around the value.
    private mutating func copyValue(depth: Int) throws(EvaluationError) {
        let first = next()
        guard first == UInt8(ascii: "{") || first == UInt8(ascii: "[") else { return try copyScalar(depth: depth) }
        // In ASCII, each closing bracket is two after its opening one.
        let closing = first + 2
        output.append(first)
        offset += 1
        let start = output.count
        while next() != closing {
            if next() == UInt8(ascii: ",") { offset += 1 }
            let mark = output.count
            if mark > start { output.append(UInt8(ascii: ",")) }
            guard first == UInt8(ascii: "{") else {
                try copyValue(depth: depth)
                continue
            }
            guard try copyMember(depth: depth) else { continue }
            output.truncate(to: mark)
            hasRemoved = true
        }
        output.append(closing)
        offset += 1
    }

    private mutating func copyScalar(depth: Int) throws(EvaluationError) {
        let text = scalar()
        guard text.first == UInt8(ascii: "\""), paths.mayOccur(in: text, scratch: output),
            let rest = try redacted(string: content(of: text), depth: depth)
        else { return output.append(text) }
        if rest.bytes.isEmpty {
            output.append("\"\"" as StaticString)
        } else {
            JSON.appendString(rest.bytes, to: output)
        }
        hasRemoved = true
    }

    /// A string may hold JSON, as in an envelope, or other text such as a form, a URL or a log line.
    private func redacted(string text: Bytes, depth: Int) throws(EvaluationError) -> Value? {
        guard nesting < Self.maxNesting, Self.isJSON(text) else {
            return paths.occur(in: text, as: .key, below: keys[..<depth], scratch: output) ? .string("") : nil
        }
        var inner = MemberFilter(
            paths: paths, json: text, nesting: nesting + 1, output: output, arena: arena, keys: keys)
        return try inner.run(depth: depth)
    }

    /// - Returns: whether it is to be removed.
    private mutating func copyMember(depth: Int) throws(EvaluationError) -> Bool {
        let key = scalar()
        keys[depth] = try content(of: key)
        output.append(key)
        output.append(next())
        offset += 1
        try copyValue(depth: depth + 1)
        return paths.occur(in: keys[depth], as: .memberName, below: keys[..<depth], scratch: output)
    }

    private func content(of string: Bytes) throws(EvaluationError) -> Bytes {
        let text = Bytes(rebasing: string.dropFirst().dropLast())
        guard text.contains(UInt8(ascii: "\\")) else { return text }
        let target = try arena.allocate(byteCount: text.count, alignment: 1)
        return Bytes(start: target, count: JSONEscapes.unescape(text, into: target.assumingMemoryBound(to: UInt8.self)))
    }

    /// The next byte that is not white space.
    private mutating func next() -> UInt8 {
        while json[offset] <= 0x20 { offset += 1 }
        return json[offset]
    }

    private mutating func scalar() -> Bytes {
        let isString = next() == UInt8(ascii: "\"")
        let start = offset
        offset += 1
        if isString {
            while json[offset] != UInt8(ascii: "\"") { offset += json[offset] == UInt8(ascii: "\\") ? 2 : 1 }
            offset += 1
        } else {
            while offset < json.count, json[offset] > 0x20, !",]}".utf8.contains(json[offset]) { offset += 1 }
        }
        return Bytes(rebasing: json[start..<offset])
    }
}
