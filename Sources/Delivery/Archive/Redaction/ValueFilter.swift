import Buffers
import RuleEngine

/// Copies a decoded payload without the redacted members, by the rules that ``MemberFilter`` has for JSON text. It allocates
/// only in the arena.
struct ValueFilter {
    /// What the value was decoded from.
    enum Source {
        /// A format whose members are all named by their keys.
        case plain
        case protobuf
        /// The fields on the wire, in which a metric with an alias may have a known name.
        case sparkplug
        /// Any of them, by a rule.
        case column
    }

    private let paths: MemberPaths
    private let source: Source
    private let scratch: OutputBuffer
    private let arena: Arena
    /// The path to the current member.
    private let keys: UnsafeMutableBufferPointer<Bytes>

    /// - Parameter scratch: its end is used and given back.
    init(_ paths: MemberPaths, from source: Source, scratch: OutputBuffer, arena: Arena) throws(EvaluationError) {
        self.paths = paths
        self.source = source
        self.scratch = scratch
        self.arena = arena
        keys = try arena.allocate(Bytes.self, count: JSON.maximumDepth + 1)
    }

    /// - Parameter depth: the number of objects around the value.
    /// - Returns: nil if it stays as it is; undefined if it is removed.
    func filtered(_ value: Value, depth: Int = 0) throws(EvaluationError) -> Value? {
        switch value.kind {
        case .string: return try filtered(text: value.bytes, depth: depth)
        case .array:
            return try Self.changed(value.elements, in: arena) { element throws(EvaluationError) in
                try filtered(element, depth: depth).map { $0.isUndefined ? nil : $0 }
            }.map(Value.array)
        case .object:
            guard depth < keys.count else { throw .depthLimit }
            if try isOmitted(value) { return .undefined }
            let hidesValue =
                mayHaveMetrics && SparkplugRedaction.hidesValue(of: value, below: keys[..<depth], paths, scratch)
            return try Self.changed(value.members, in: arena) { member throws(EvaluationError) -> Member?? in
                if hidesValue, SparkplugRedaction.isValue(member.key) { return .some(nil) }
                return try filtered(member: member, depth: depth).map {
                    $0.isUndefined ? nil : Member(key: member.key, value: $0)
                }
            }.map(Value.object)
        default: return nil
        }
    }

    private var mayHaveMetrics: Bool { source == .sparkplug || source == .column }

    /// Whether an object is removed as a whole.
    private func isOmitted(_ object: Value) throws(EvaluationError) -> Bool {
        guard source != .plain else { return false }
        // A `google.protobuf.Any` holds a message of an unknown type, which may have any field.
        if object.members.count == 2, object["type_url"].isText, !object["value"].bytes.isEmpty { return true }
        if source == .column, SparkplugRedaction.hasOnlyAlias(object) { return true }
        return mayHaveMetrics ? try SparkplugRedaction.isRedacted(object, paths, scratch, arena) : false
    }

    func filtered(member: Member, depth: Int = 0) throws(EvaluationError) -> Value? {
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
