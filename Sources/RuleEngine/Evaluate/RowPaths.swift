/// The parts of a rule's rows that its actions, conditions and filters read.
package struct RowPaths: Sendable {
    private var isWhole = false
    private var members: [[UInt8]: RowPaths] = [:]

    package static let wholeRow = RowPaths(isWhole: true)

    /// Nothing is read.
    package init() {}

    private init(isWhole: Bool) { self.isWhole = isWhole }

    /// Adds the part that these keys lead to.
    package mutating func add(_ path: ArraySlice<[UInt8]>) {
        guard let name = path.first else { return isWhole = true }
        members[name, default: RowPaths()].add(path.dropFirst())
    }

    /// A row's member, reduced to what is read of it; nil if nothing is.
    func reduced(_ member: Member, in arena: Arena) throws(EvaluationError) -> Value? {
        try isWhole ? member.value : members[Array(member.key)]?.reduced(member.value, decodesText: true, arena)
    }

    /// Templates decode JSON text once along a path, and step only through objects.
    private func reduced(_ value: Value, decodesText: Bool, _ arena: Arena) throws(EvaluationError) -> Value? {
        guard !isWhole else { return value }
        if value.kind == .string, decodesText {
            return try reduced(try arena.decodeIfJSON(value.bytes), decodesText: false, arena)
        }
        guard value.kind == .object else { return nil }
        var read: [Member] = []
        for member in value.members {
            guard let part = try members[Array(member.key)]?.reduced(member.value, decodesText: decodesText, arena)
            else { continue }
            read.append(Member(key: member.key, value: part))
        }
        return try arena.object(read)
    }
}
