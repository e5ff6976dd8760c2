import Buffers
import Glibc
import RuleEngine

/// Removes named payload members and user properties from a row. Names match in any ASCII letter case. It runs on a
/// shard, and allocates only in the arena.
package struct Redaction: Sendable {
    /// Of JSON within JSON strings.
    private static let maxNesting = 3

    /// Each matches the members whose path ends with it, at any depth. Arrays do not count in a path.
    fileprivate let paths: [[[UInt8]]]
    private let properties: [[UInt8]]

    /// Nil if nothing is named.
    /// - Parameter members: such as `password` or `card.number`.
    package init?(members: [String], userProperties: [String]) {
        guard !members.isEmpty || !userProperties.isEmpty else { return nil }
        paths = members.flatMap { name in
            let path = (name.hasPrefix("payload.") ? name.dropFirst(8) : name[...]).split(separator: ".")
            // A member's own name may have dots.
            return (path.count > 1 ? [path.map { Array($0.utf8) }] : path.map { [Array($0.utf8)] })
                + (name.contains(".") ? [[Array(name.utf8)]] : [])
        }
        properties = userProperties.map { Array($0.utf8) }
    }

    // MARK: Payloads

    /// - Parameter scratch: its end is used and given back.
    /// - Returns: nil if the payload has none of the members. A payload that names one and is not JSON becomes empty.
    func redacted(payload: Bytes, scratch: OutputBuffer, arena: Arena) throws(EvaluationError) -> Value? {
        try redacted(payload, nesting: 0, keys: nil, scratch: scratch, arena: arena)
    }

    /// - Parameters:
    ///   - nesting: the number of JSON strings around the text.
    ///   - keys: room for the path to a member, from the JSON around the text.
    fileprivate func redacted(
        _ text: Bytes, nesting: Int, keys: UnsafeMutableBufferPointer<Bytes>?, scratch: OutputBuffer, arena: Arena
    ) throws(EvaluationError) -> Value? {
        let isNamed = paths.contains { path in path.last.map { Self.contains(text, $0) } == true }
        guard isNamed || !paths.isEmpty && text.contains(UInt8(ascii: "\\")) else { return nil }
        guard nesting <= Self.maxNesting else { return isNamed ? .string("") : nil }
        do throws(EvaluationError) { try JSON.check(text) } catch { return isNamed ? .string("") : nil }
        let mark = scratch.count
        defer { scratch.truncate(to: mark) }
        let room = (JSON.maximumDepth + 1) * (Self.maxNesting + 1)
        let keys = if let keys { keys } else { try arena.allocate(Bytes.self, count: room) }
        var filter = MemberFilter(
            redaction: self, json: text, nesting: nesting, output: scratch, arena: arena,
            keys: keys)
        try filter.copyValue(depth: 0)
        return filter.hasRemoved ? try arena.string(copying: Bytes(rebasing: scratch.bytes[mark...])) : nil
    }

    /// As a whole word.
    private static func contains(_ text: Bytes, _ name: [UInt8]) -> Bool {
        func isLetter(at index: Int) -> Bool { text.indices.contains(index) && (text[index] | 0x20) &- 0x61 < 26 }
        guard text.count >= name.count, let first = name.first else { return false }
        return (0...text.count - name.count).contains {
            text[$0] | 0x20 == first | 0x20 && matches(Bytes(rebasing: text[$0..<$0 + name.count]), name)
                && !isLetter(at: $0 - 1) && !isLetter(at: $0 + name.count)
        }
    }

    fileprivate static func matches(_ text: Bytes, _ name: [UInt8]) -> Bool {
        func lower(_ byte: UInt8) -> UInt8 { byte &- 0x41 < 26 ? byte | 0x20 : byte }
        return text.elementsEqual(name) { lower($0) == lower($1) }
    }

    // MARK: User properties

    /// - Parameter value: a packet's properties, as rules see them.
    /// - Returns: nil if it has none of the user properties.
    func redacted(properties value: Value, arena: Arena) throws(EvaluationError) -> Value? {
        let users = value.kind == .object ? value.member(Value.string("User-Property").bytes) : .undefined
        guard users.kind == .object, users.members.contains(where: { isRemoved($0.key) }) else { return nil }
        let members = try arena.allocate(Member.self, count: value.members.count)
        for (index, member) in value.members.enumerated() {
            var member = member
            if member.key.equals("User-Property") {
                member.value = .object(try Self.copy(users.members, arena) { !isRemoved($0.key) })
            } else if member.key.equals("User-Property-Pairs"), member.value.kind == .array {
                member.value = .array(
                    try Self.copy(member.value.elements, arena) {
                        $0.kind != .object || !isRemoved($0.member(Value.string("key").bytes).bytes)
                    })
            }
            members[index] = member
        }
        return .object(UnsafeBufferPointer(members))
    }

    private func isRemoved(_ property: Bytes) -> Bool { properties.contains { Self.matches(property, $0) } }

    private static func copy<Item: BitwiseCopyable>(
        _ items: UnsafeBufferPointer<Item>, _ arena: Arena, where isIncluded: (Item) -> Bool
    ) throws(EvaluationError) -> UnsafeBufferPointer<Item> {
        let copy = try arena.allocate(Item.self, count: items.count)
        var count = 0
        for item in items where isIncluded(item) {
            copy[count] = item
            count += 1
        }
        return UnsafeBufferPointer(rebasing: copy[..<count])
    }
}

/// Copies valid JSON without some members. All other values keep their text, so no number changes.
private struct MemberFilter {
    let redaction: Redaction
    let json: Bytes
    let nesting: Int
    let output: OutputBuffer
    let arena: Arena
    /// The path to the current member.
    let keys: UnsafeMutableBufferPointer<Bytes>
    var offset = 0
    var hasRemoved = false

    /// - Parameter depth: the number of objects around the value.
    mutating func copyValue(depth: Int) throws(EvaluationError) {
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

    /// A string may hold JSON, as in an envelope.
    private mutating func copyScalar(depth: Int) throws(EvaluationError) {
        let text = scalar()
        guard text.contains(UInt8(ascii: "\\")), case let inner = try JSON.decode(text, in: arena).bytes,
            let first = inner.first(where: { $0 > 0x20 }), "{[\"".utf8.contains(first),
            let rest = try redaction.redacted(
                inner, nesting: nesting + 1, keys: .init(rebasing: keys[depth...]), scratch: output, arena: arena)
        else { return output.append(text) }
        JSON.appendString(rest.bytes, to: output)
        hasRemoved = true
    }

    /// - Returns: whether it is to be removed.
    private mutating func copyMember(depth: Int) throws(EvaluationError) -> Bool {
        let key = scalar()
        keys[depth] = try JSON.decode(key, in: arena).bytes
        output.append(key)
        output.append(next())
        offset += 1
        try copyValue(depth: depth + 1)
        return redaction.paths.contains { path in
            path.count <= depth + 1 && zip(keys[(depth + 1 - path.count)...], path).allSatisfy(Redaction.matches)
        }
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
