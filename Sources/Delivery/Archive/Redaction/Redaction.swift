import Buffers
package import RuleEngine

/// Removes named payload members and user properties from a row. Names match in any letter case. It runs on a shard, and
/// allocates only in the arena.
package struct Redaction: Sendable {
    private let paths: MemberPaths
    private let properties: [MemberName]
    private let members: [String]
    private let payloads: PayloadCatalog
    private let hasBinaryFormats: Bool

    /// Nil if nothing is named.
    /// - Parameter members: such as `password` or `card.number`.
    package init?(members: [String], userProperties: [String], payloads: PayloadCatalog = .empty) {
        guard !members.isEmpty || !userProperties.isEmpty else { return nil }
        paths = MemberPaths(members)
        properties = userProperties.map(MemberName.init)
        self.members = members
        self.payloads = payloads
        hasBinaryFormats = payloads.hasBinaryFormats
    }

    // MARK: Payloads

    /// Nil if no payload needs it.
    func typed(row: Value, scratch: OutputBuffer, arena: Arena) -> TypedRedaction? {
        guard !members.isEmpty, hasBinaryFormats || arena.keepsBytes else { return nil }
        return TypedRedaction(row: row, paths, payloads, scratch: scratch, arena: arena)
    }

    /// The names of the payload members, as an array.
    func memberNames(in arena: Arena) throws(EvaluationError) -> Value {
        let names = try arena.allocate(Value.self, count: members.count)
        for index in members.indices { names[index] = try arena.string(members[index]) }
        return .array(UnsafeBufferPointer(names))
    }

    /// - Parameter scratch: its end is used and given back.
    /// - Returns: nil if the payload has none of the members. A payload that names one and is not JSON becomes empty.
    func redacted(payload: Bytes, scratch: OutputBuffer, arena: Arena) throws(EvaluationError) -> Value? {
        guard paths.mayOccur(in: payload, scratch: scratch) else { return nil }
        guard MemberFilter.isJSON(payload) else {
            return paths.occur(in: payload, as: .word, below: EmptyCollection(), scratch: scratch) ? .string("") : nil
        }
        return try MemberFilter.filtered(payload, paths, scratch: scratch, arena: arena)
    }

    /// A rule may select the payload, the user properties, or a part of them, under another name.
    /// - Returns: nil if the column has none of the members; undefined if it is one.
    func redacted(column: Member, scratch: OutputBuffer, arena: Arena) throws(EvaluationError) -> Value? {
        if isRemoved(column.key)
            || paths.occur(in: column.key, as: .memberName, below: EmptyCollection(), scratch: scratch)
        {
            return .undefined
        }
        if column.value.kind == .object, column.value.members.contains(where: { isRemoved($0.key) }) {
            var rest = column
            rest.value = .object(try Self.copy(column.value.members, arena) { !isRemoved($0.key) })
            return try redacted(column: rest, scratch: scratch, arena: arena) ?? rest.value
        }
        guard column.value.kind == .object || column.value.kind == .array else {
            return try redacted(payload: column.value.bytes, scratch: scratch, arena: arena)
        }
        // As JSON, its byte strings would be damaged. The definitions of aliases have no values, and must keep their places.
        if arena.keepsBytes, !members.isEmpty, !column.key.equals("sparkplug_metrics") {
            return try ValueFilter(paths, from: .column, scratch: scratch, arena: arena).filtered(member: column)
        }
        let mark = scratch.count
        defer { scratch.truncate(to: mark) }
        scratch.append(UInt8(ascii: "{"))
        JSON.appendString(column.key, to: scratch)
        scratch.append(UInt8(ascii: ":"))
        try JSON.append(column.value, to: scratch, undefinedAs: .null, limit: arena.limit)
        scratch.append(UInt8(ascii: "}"))
        let json = try arena.string(copying: Bytes(rebasing: scratch.bytes[mark...]))
        guard let rest = try redacted(payload: json.bytes, scratch: scratch, arena: arena) else { return nil }
        return rest.bytes.isEmpty ? .undefined : try JSON.decode(rest.bytes, in: arena).member(column.key)
    }

    // MARK: User properties

    /// - Parameter value: a packet's properties, as rules see them.
    /// - Returns: nil if it has none of the user properties.
    func redacted(properties value: Value, scratch: OutputBuffer, arena: Arena) throws(EvaluationError) -> Value? {
        // A value may be a URL or JSON with one of the members.
        func isRemoved(_ key: Bytes, _ value: Value) -> Bool {
            self.isRemoved(key) || paths.occur(in: value.bytes, as: .key, below: EmptyCollection(), scratch: scratch)
        }
        let users = value.kind == .object ? value.member(Value.string("User-Property").bytes) : .undefined
        guard users.kind == .object, users.members.contains(where: { isRemoved($0.key, $0.value) }) else { return nil }
        let members = try arena.allocate(Member.self, count: value.members.count)
        for (index, member) in value.members.enumerated() {
            var member = member
            if member.key.equals("User-Property") {
                member.value = .object(try Self.copy(users.members, arena) { !isRemoved($0.key, $0.value) })
            } else if member.key.equals("User-Property-Pairs"), member.value.kind == .array {
                member.value = .array(
                    try Self.copy(member.value.elements, arena) {
                        $0.kind != .object
                            || !isRemoved(
                                $0.member(Value.string("key").bytes).bytes, $0.member(Value.string("value").bytes))
                    })
            }
            members[index] = member
        }
        return .object(UnsafeBufferPointer(members))
    }

    private func isRemoved(_ property: Bytes) -> Bool { properties.contains { $0.equals(property) } }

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
