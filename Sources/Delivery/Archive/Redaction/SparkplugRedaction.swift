import Buffers
import RuleEngine

/// In Sparkplug B, the names of metrics, parameters, properties and columns are values. They match like members' names, with
/// `/` between the levels of a path.
enum SparkplugRedaction {
    /// Bounds the work for one name. A longer one counts as a match if it has a path's last name.
    private static let maxNameBytes = 1024
    private static let valueKeys: [StaticString] = [
        "value", "int_value", "long_value", "float_value", "double_value", "boolean_value", "string_value",
        "bytes_value", "dataset_value", "template_value",
    ]

    /// - Parameters:
    ///   - wire: the payload as it was sent.
    ///   - named: the same, with the names that its aliases are known to have.
    /// - Returns: nil if nothing is to be removed.
    static func filtered(_ wire: Value, named: Value, _ paths: MemberPaths, scratch: OutputBuffer, arena: Arena)
        throws(EvaluationError) -> Value?
    {
        let rest = try withoutAliasedMetrics(wire, named: named, paths, scratch, arena)
        return try ValueFilter(paths, from: .sparkplug, scratch: scratch, arena: arena).filtered(rest ?? wire) ?? rest
    }

    /// Whether the key is `value`, or that of a field on the wire from which the codec makes it.
    static func isValue(_ key: Bytes) -> Bool { valueKeys.contains { key.equals($0) } }

    /// Whether the object's value is redacted under one of its two names.
    /// - Parameter parents: the path to the object.
    static func hidesValue(
        of object: Value, below parents: Slice<UnsafeMutableBufferPointer<Bytes>>, _ paths: MemberPaths,
        _ scratch: OutputBuffer
    ) -> Bool {
        guard let field = object.members.first(where: { isValue($0.key) && !$0.key.equals("value") }) else {
            return false
        }
        func isRedacted(_ key: Bytes) -> Bool {
            paths.occur(
                in: key, as: .memberName, below: CollectionOfOne(Value.string("metrics").bytes), scratch: scratch)
                || paths.occur(in: key, as: .memberName, below: parents, scratch: scratch)
        }
        return isRedacted(field.key) || isRedacted(Value.string("value").bytes)
    }

    /// Whether it is a decoded metric whose alias is not resolved.
    static func hasOnlyAlias(_ object: Value) -> Bool {
        object["name"].bytes.isEmpty && !object["alias"].isUndefined && !object["alias"].isText
            && object.members.contains { isValue($0.key) }
    }

    /// An unknown alias may stand for any name, so its metric is removed too.
    private static func withoutAliasedMetrics(
        _ wire: Value, named: Value, _ paths: MemberPaths, _ scratch: OutputBuffer, _ arena: Arena
    ) throws(EvaluationError) -> Value? {
        let metrics = wire["metrics"].elements
        var known = (named["metrics"].elements.count == metrics.count ? named : wire)["metrics"].elements.makeIterator()
        let rest = try ValueFilter.changed(metrics, in: arena) { metric throws(EvaluationError) -> Value?? in
            let name = (known.next() ?? metric)["name"].bytes
            guard metric["name"].bytes.isEmpty, !metric["alias"].isUndefined else { return nil }
            guard !name.isEmpty else { return .some(nil) }
            return try matches(name, paths, scratch, arena) ? .some(nil) : nil
        }
        guard let rest else { return nil }
        return try ValueFilter.changed(wire.members, in: arena) { member throws(EvaluationError) -> Member?? in
            member.key.equals("metrics") ? Member(key: member.key, value: .array(rest)) : Member??.none
        }.map(Value.object)
    }

    /// Whether it is a metric or a parameter with a redacted name, or a property set or a data set that has one.
    static func isRedacted(_ object: Value, _ paths: MemberPaths, _ scratch: OutputBuffer, _ arena: Arena)
        throws(EvaluationError) -> Bool
    {
        for name in object["keys"].elements where try matches(name.bytes, paths, scratch, arena) { return true }
        for name in object["columns"].elements where try matches(name.bytes, paths, scratch, arena) { return true }
        return try matches(object["name"].bytes, paths, scratch, arena)
    }

    /// A metric also matches by one of its folders.
    static func matches(_ name: Bytes, _ paths: MemberPaths, _ scratch: OutputBuffer, _ arena: Arena)
        throws(EvaluationError) -> Bool
    {
        guard paths.mayOccur(in: name, scratch: scratch) else { return false }
        guard name.count <= maxNameBytes else { return true }
        let dotted = try arena.bytes(count: name.count)
        for index in name.indices { dotted[index] = name[index] == UInt8(ascii: "/") ? UInt8(ascii: ".") : name[index] }
        func isMember(_ text: Bytes) -> Bool {
            paths.occur(in: text, as: .memberName, below: EmptyCollection(), scratch: scratch)
        }
        return (1...name.count).contains { end in
            (end == name.count || name[end] == UInt8(ascii: "/"))
                && (isMember(Bytes(rebasing: name[..<end])) || isMember(Bytes(rebasing: dotted[..<end])))
        }
    }
}

extension Value {
    /// The member with that key; undefined if there is none.
    subscript(key: StaticString) -> Value { member(Value.string(key).bytes) }
}
