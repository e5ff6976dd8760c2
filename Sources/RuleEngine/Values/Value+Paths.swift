package import Buffers

// Reading along a path. Each step into what has no such part is undefined. [EMQX rule-sql: paths]
extension Value {
    /// The member of an object. A string is decoded as JSON first; one that is not JSON gives undefined.
    ///
    /// - Throws: ``EvaluationError/depthLimit`` and ``EvaluationError/memoryLimit`` of the decoding.
    @inline(__always)
    package func step(key: Bytes, in arena: Arena) throws(EvaluationError) -> Value {
        if kind == .object { return member(key) }
        guard kind == .string else { return .undefined }
        return try decodedStep(arena).member(key)
    }

    /// The element of an array: 1 is the first, -1 the last; 0 and what is out of range are undefined. A string is
    /// decoded as JSON first.
    @inline(__always)
    package func step(index: Int, in arena: Arena) throws(EvaluationError) -> Value {
        if kind == .array { return element(index) }
        guard kind == .string else { return .undefined }
        return try decodedStep(arena).element(index)
    }

    /// The element of an array by its index in the language; undefined when there is none or this is no array.
    package func element(_ index: Int) -> Value {
        let elements = self.elements
        let position = index > 0 ? index - 1 : elements.count + index
        guard index != 0, position >= 0, position < elements.count else { return .undefined }
        return elements[position]
    }

    @inline(never)
    private func decodedStep(_ arena: Arena) throws(EvaluationError) -> Value {
        try arena.decodeIfJSON(bytes)
    }
}

// Writing along a path, and ranges.
extension Value {
    /// The offset of a 1-based index that may count from the end; nil when there is no such element.
    static func position(of index: Int, count: Int) -> Int? {
        if index > 0, index <= count { return index - 1 }
        if index < 0, index >= -count { return count + index }
        return nil
    }

    /// A copy with that member set; what is no object becomes one.
    func setting(_ key: Bytes, to value: Value, in arena: Arena) throws(EvaluationError) -> Value {
        let members = self.members
        var position = 0
        var isPresent = false
        while position < members.count {
            let order = compareBytes(members[position].key, key)
            isPresent = order == 0
            if order >= 0 { break }
            position += 1
        }
        let copy = try arena.allocate(Member.self, count: members.count + (isPresent ? 0 : 1))
        for index in 0..<position { copy[index] = members[index] }
        copy[position] = Member(key: key, value: value)
        for index in (position + (isPresent ? 1 : 0))..<members.count {
            copy[index + (isPresent ? 0 : 1)] = members[index]
        }
        return .object(UnsafeBufferPointer(copy))
    }

    /// The object with the defaults that another one has, such as the zeros of a protobuf message.
    func withDefaults(of other: Value, in arena: Arena) throws(EvaluationError) -> Value {
        guard other.kind == .object, other.flag == 2, let start = other.pointer else { return self }
        let storage = try arena.allocate(Member.self, count: members.count + 1)
        _ = storage.initialize(from: members)
        storage[members.count] = start.assumingMemoryBound(to: Member.self)[Int(other.count)]
        return .object(endingWithDefaults: UnsafeBufferPointer(storage))
    }

    func appending(_ value: Value, in arena: Arena) throws(EvaluationError) -> Value {
        let elements = self.elements
        let copy = try arena.allocate(Value.self, count: elements.count + 1)
        for index in 0..<elements.count { copy[index] = elements[index] }
        copy[elements.count] = value
        return .array(UnsafeBufferPointer(copy))
    }

    /// The elements from `first` to `last`, both counted from 1 or from the end, cut at the array's end.
    /// - Throws: ``EvaluationError/badArgument`` for what is no array, an index 0, a first one before the beginning, and an end
    ///   more than one before the first. Of what begins behind the array's end and the place after it, nothing is looked at.
    ///   [EMQX rule-sql: range read]
    func slice(_ first: Int, _ last: Int) throws(EvaluationError) -> Value {
        guard kind == .array else { throw .badArgument(function: "[..]", reason: "a range applies only to an array") }
        let count = elements.count
        let lower = first < 0 ? count + first + 1 : first
        let upper = last < 0 ? count + last + 1 : last
        guard lower >= 1, first != 0, last != 0, upper >= lower - 1 || lower > count + 1 else {
            throw .badArgument(function: "[..]", reason: "the range \(first)..\(last) is outside the array")
        }
        let end = min(upper, count)
        guard lower <= end else { return .emptyArray }
        return .array(UnsafeBufferPointer(rebasing: elements[(lower - 1)..<end]))
    }
}
