import Buffers
import RuleEngine

/// Copies a decoded payload without the redacted members, by the rules that ``MemberFilter`` has for JSON text. It allocates
/// only in the arena.
struct ValueFilter {
    private let paths: MemberPaths
    private let isOmitted: (_ object: Value, MemberPaths, OutputBuffer, Arena) throws(EvaluationError) -> Bool
    private let scratch: OutputBuffer
    private let arena: Arena
    /// The path to the current member.
    private let keys: UnsafeMutableBufferPointer<Bytes>

    /// - Parameters:
    ///   - scratch: its end is used and given back.
    ///   - isOmitted: whether an object is removed as a whole, for a format in which names are values.
    /// - Returns: nil if nothing is to be removed.
    static func filtered(
        _ value: Value, _ paths: MemberPaths, scratch: OutputBuffer, arena: Arena,
        omitting isOmitted: @escaping (Value, MemberPaths, OutputBuffer, Arena) throws(EvaluationError) -> Bool = {
            _, _, _, _ throws(EvaluationError) in false
        }
    ) throws(EvaluationError) -> Value? {
        let keys = try arena.allocate(Bytes.self, count: JSON.maximumDepth + 1)
        let filter = ValueFilter(paths: paths, isOmitted: isOmitted, scratch: scratch, arena: arena, keys: keys)
        return try filter.filtered(value, depth: 0)
    }

    /// - Parameter depth: the number of objects around the value.
    /// - Returns: nil if it stays as it is; undefined if it is removed.
    private func filtered(_ value: Value, depth: Int) throws(EvaluationError) -> Value? {
        switch value.kind {
        case .string: return try filtered(text: value.bytes, depth: depth)
        case .array:
            return try Self.changed(value.elements, in: arena) { element throws(EvaluationError) in
                try filtered(element, depth: depth).map { $0.isUndefined ? nil : $0 }
            }.map(Value.array)
        case .object:
            guard depth < keys.count else { throw .depthLimit }
            if try isOmitted(value, paths, scratch, arena) { return .undefined }
            return try Self.changed(value.members, in: arena) { member throws(EvaluationError) in
                try filtered(member, depth: depth).map { $0.isUndefined ? nil : Member(key: member.key, value: $0) }
            }.map(Value.object)
        default: return nil
        }
    }

    private func filtered(_ member: Member, depth: Int) throws(EvaluationError) -> Value? {
        if paths.occur(in: member.key, as: .memberName, below: keys[..<depth], scratch: scratch) { return .undefined }
        keys[depth] = member.key
        return try filtered(member.value, depth: depth + 1)
    }

    /// A string may hold JSON, other text such as a form, or a payload in a binary format.
    private func filtered(text: Bytes, depth: Int) throws(EvaluationError) -> Value? {
        guard paths.mayOccur(in: text, scratch: scratch) else { return nil }
        let parents = UnsafeBufferPointer(rebasing: keys[..<depth])
        guard MemberFilter.isJSON(text) else {
            let use: NameSearch.Use = PayloadEncoding.isUTF8(text) ? .key : .word
            return paths.occur(in: text, as: use, below: parents, scratch: scratch) ? .emptyString : nil
        }
        return try MemberFilter.filtered(text, paths, below: parents, scratch: scratch, arena: arena)
    }

    /// - Parameter change: nil keeps the item, and `.some(nil)` removes it.
    /// - Returns: nil if all items are kept.
    static func changed<Item: BitwiseCopyable>(
        _ items: UnsafeBufferPointer<Item>, in arena: Arena, by change: (Item) throws(EvaluationError) -> Item??
    ) throws(EvaluationError) -> UnsafeBufferPointer<Item>? {
        var copy: UnsafeMutableBufferPointer<Item>?
        var count = 0
        for item in items {
            let result = try change(item)
            if result != nil, copy == nil {
                copy = try arena.allocate(Item.self, count: items.count)
                _ = copy?.initialize(fromContentsOf: items[..<count])
            }
            guard let kept = result ?? .some(item) else { continue }
            copy?[count] = kept
            count += 1
        }
        return copy.map { UnsafeBufferPointer(rebasing: $0[..<count]) }
    }
}
