import Buffers

/// The fields of a decoded message, by their names.
struct SparkplugFields {
    let object: Value

    init(_ object: Value) { self.object = object }

    @inline(__always)
    subscript(name: StaticString) -> Value { object.member(Value.string(name).bytes) }

    var alias: UInt64? { Self.unsigned(self["alias"]) }

    /// Nil for anything but an integer of that range.
    static func unsigned(_ value: Value) -> UInt64? {
        if value.kind == .integer { return UInt64(exactly: value.integer) }
        return value.magnitude.count == 1 && value.flag == 0 ? UInt64(value.magnitude[0]) : nil
    }

    /// A copy of the array with each element transformed. Any other value stays.
    static func map(_ array: Value, in arena: Arena, _ transform: (Int, Value) throws(EvaluationError) -> Value)
        throws(EvaluationError) -> Value
    {
        let elements = array.elements
        guard !elements.isEmpty else { return array }
        let copy = try arena.allocate(Value.self, count: elements.count)
        for position in elements.indices { copy[position] = try transform(position, elements[position]) }
        return .array(UnsafeBufferPointer(copy))
    }

    /// A copy of the payload with each metric transformed. What is malformed stays, for the encoder to report.
    static func mapMetrics(
        of payload: Value, in arena: Arena, _ transform: (Int, SparkplugFields) throws(EvaluationError) -> Value
    ) throws(EvaluationError) -> Value {
        let metrics = SparkplugFields(payload)["metrics"]
        guard !metrics.elements.isEmpty else { return payload }
        let mapped = try map(metrics, in: arena) { (position, metric) throws(EvaluationError) in
            metric.kind == .object ? try transform(position, SparkplugFields(metric)) : metric
        }
        return try payload.setting(Value.string("metrics").bytes, to: mapped, in: arena)
    }

    /// A copy of an object that is changed in place, with one allocation in the arena.
    struct Draft {
        private let members: UnsafeMutableBufferPointer<Member>
        private var count: Int

        /// - Parameter room: the number of members that may be added.
        init(_ object: Value, room: Int, in arena: Arena) throws(EvaluationError) {
            count = object.members.count
            members = try arena.allocate(Member.self, count: count + room)
            _ = members.initialize(from: object.members)
        }

        var object: Value { .object(UnsafeBufferPointer(rebasing: members[..<count])) }

        /// Undefined removes the member.
        mutating func set(_ name: StaticString, _ value: Value) {
            let key = Value.string(name).bytes
            var position = 0
            while position < count, compareBytes(members[position].key, key) < 0 { position += 1 }
            if position < count, compareBytes(members[position].key, key) == 0 {
                count -= 1
                for index in position..<count { members[index] = members[index + 1] }
            }
            guard !value.isUndefined else { return }
            precondition(count < members.count, "The caller has asked for enough room.")
            for index in (position..<count).reversed() { members[index + 1] = members[index] }
            members[position] = Member(key: key, value: value)
            count += 1
        }
    }
}
