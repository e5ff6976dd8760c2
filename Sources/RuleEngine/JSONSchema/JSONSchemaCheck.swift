import Buffers

/// One validation: decides whether values pass subschemas, and allocates nothing outside the arena.
///
/// A failure records only its nearest cause. ``JSONSchemaExplanation`` follows the causes once a message is invalid, so
/// that a valid message pays nothing for the alternatives that it fails.
struct JSONSchemaCheck {
    typealias Node = JSONSchemaNode.Reference
    /// One bit for each item or member that a keyword has evaluated, for `unevaluatedItems` and `unevaluatedProperties`.
    private typealias Marks = UnsafeMutablePointer<UInt64>

    var budget: JSONSchemaBudget
    private var cause = JSONSchemaCause.type
    private var verdicts: JSONSchemaVerdicts?

    init(_ arena: Arena, _ regex: RegexWorkspace) { budget = JSONSchemaBudget(arena, regex) }

    mutating func passes(_ node: Node, _ value: Value) throws(EvaluationError) -> Bool { try passes(node, value, nil) }

    /// Nil if the value passes.
    mutating func cause(_ node: Node, _ value: Value) throws(EvaluationError) -> JSONSchemaCause? {
        try evaluate(node, value, nil) ? nil : cause
    }

    @inline(__always)
    private mutating func passes(_ node: Node, _ value: Value, _ marks: Marks?) throws(EvaluationError) -> Bool {
        if node.pointee.plainlyPasses(value) { return true }
        if node.pointee.isShared, marks == nil, budget.spent > JSONSchemaVerdicts.stepsBeforeUse {
            return try passesOnce(node, value)
        }
        return try evaluate(node, value, marks)
    }

    @inline(never)
    private mutating func passesOnce(_ node: Node, _ value: Value) throws(EvaluationError) -> Bool {
        if verdicts == nil { verdicts = try JSONSchemaVerdicts(in: budget.arena) }
        if let known = verdicts?.verdict(of: node.pointee.identity, on: value) { return known }
        let passes = try evaluate(node, value, nil)
        verdicts?.record(passes, of: node.pointee.identity, on: value)
        return passes
    }

    @inline(__always)
    private mutating func fail(_ cause: JSONSchemaCause) -> Bool {
        self.cause = cause
        return false
    }

    private mutating func evaluate(_ node: Node, _ value: Value, _ marks: Marks?) throws(EvaluationError) -> Bool {
        guard node.pointee.kinds.contains(JSONSchemaKinds(of: value)) else { return fail(.type) }
        try budget.descend()
        defer { budget.ascend() }
        if let allowed = node.pointee.allowed {
            try budget.spend(node.pointee.allowedSteps)
            guard Self.contains(allowed, value) else { return fail(.notListed) }
        }
        switch value.kind {
        case .integer, .bigInteger, .float:
            try budget.spend(node.pointee.numbers.steps(for: value))
            if let cause = node.pointee.numbers.violation(by: value) { return fail(cause) }
        case .string, .atom, .bitString:
            guard try checkText(node, value.bytes) else { return false }
        case .array, .object:
            let rest = value.kind == .array ? node.pointee.unevaluatedItems : node.pointee.unevaluatedProperties
            if let rest, value.count > 0 { return try checkAll(node, value, rest: rest, marks) }
            guard try checkContents(node, value, marks) else { return false }
        case .undefined, .null, .boolean: break
        }
        return node.pointee.hasParts ? try checkParts(node, value, marks) : true
    }

    static func contains(_ sorted: UnsafeBufferPointer<Value>, _ value: Value) -> Bool {
        let wanted = value.kind == .atom ? .string(value.bytes) : value
        return search(in: 0..<sorted.count) { Operators.order(sorted[$0], wanted) } != nil
    }

    @inline(__always)
    private static func search(in range: Range<Int>, order: (Int) -> Int) -> Int? {
        var low = range.lowerBound
        var high = range.upperBound
        while low < high {
            let middle = (low + high) / 2
            let order = order(middle)
            if order == 0 { return middle }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return nil
    }

    @inline(__always)
    private mutating func checkText(_ node: Node, _ text: Bytes) throws(EvaluationError) -> Bool {
        let size = node.pointee.length
        // A character has one to four bytes, so most texts need no counting.
        if text.count > size.max || (text.count + 3) / 4 < size.min {
            try budget.spend(text.count / 16)
            let count = text.isASCII ? text.count : text.count { $0 & 0xC0 != 0x80 }
            guard count >= size.min, count <= size.max else { return fail(.size(size, isShort: count < size.min)) }
        }
        guard let pattern = node.pointee.pattern else { return true }
        return try budget.matches(pattern, text) || fail(.pattern(pattern.source))
    }

    // MARK: Arrays and objects

    @inline(__always)
    private mutating func checkContents(_ node: Node, _ value: Value, _ marks: Marks?) throws(EvaluationError) -> Bool {
        let size = value.kind == .array ? node.pointee.itemCount : node.pointee.memberCount
        let count = Int(value.count)
        guard count >= size.min, count <= size.max else { return fail(.size(size, isShort: count < size.min)) }
        return value.kind == .array
            ? try checkItems(node, value.elements, marks) : try checkMembers(node, value, marks)
    }

    @inline(never)
    private mutating func checkItems(
        _ node: Node, _ items: UnsafeBufferPointer<Value>, _ marks: Marks?
    ) throws(EvaluationError) -> Bool {
        let prefix = node.pointee.prefixItems
        for position in items.indices {
            guard let schema = position < prefix.count ? prefix[position] : node.pointee.items else { break }
            try budget.spend(1)
            guard try passes(schema, items[position], nil) else { return fail(.inside(position, schema)) }
            marks?.mark(position)
        }
        if node.pointee.hasUniqueItems, let (first, second) = try DuplicateItems.first(in: items, &budget) {
            return fail(.duplicate(first, second))
        }
        guard let schema = node.pointee.contains else { return true }
        let size = node.pointee.containsCount
        var count = 0
        for position in items.indices {
            if count >= size.min, size.max == .max, marks == nil { break }
            try budget.spend(1)
            guard try passes(schema, items[position], nil) else { continue }
            count += 1
            if node.pointee.containsEvaluates { marks?.mark(position) }
        }
        return count >= size.min && count <= size.max || fail(.contains(size, isShort: count < size.min))
    }

    @inline(never)
    private mutating func checkMembers(_ node: Node, _ object: Value, _ marks: Marks?) throws(EvaluationError) -> Bool {
        let members = object.members
        let properties = node.pointee.properties
        try budget.spend(2 * members.count)
        var next = 0
        var required = 0
        for position in members.indices {
            let member = members[position]
            var isListed = false
            // Both are sorted, and most objects have most of the properties.
            if let found = next < properties.count && isSameKey(properties[next].key, member.key)
                ? next : Self.search(in: next..<properties.count, order: { keyOrder(properties[$0].key, member.key) })
            {
                next = found + 1
                if properties[found].isRequired { required += 1 }
                if let schema = properties[found].schema {
                    guard try passes(schema, member.value, nil) else { return fail(.inside(position, schema)) }
                    isListed = true
                }
            }
            for entry in node.pointee.patternProperties where try budget.matches(entry.pattern, member.key) {
                guard try passes(entry.schema, member.value) else { return fail(.inside(position, entry.schema)) }
                isListed = true
            }
            if !isListed, let schema = node.pointee.additionalProperties {
                guard try passes(schema, member.value) else { return fail(.inside(position, schema)) }
                isListed = true
            }
            if isListed { marks?.mark(position) }
            if let schema = node.pointee.propertyNames, try !passes(schema, .string(member.key)) {
                return fail(.name(position, schema))
            }
        }
        guard required == node.pointee.requiredCount else { return fail(.required) }
        return node.pointee.dependencies.isEmpty ? true : try checkDependencies(node, object, marks)
    }

    @inline(never)
    private mutating func checkDependencies(
        _ node: Node, _ object: Value, _ marks: Marks?
    ) throws(EvaluationError) -> Bool {
        for entry in node.pointee.dependencies {
            try budget.spend(2 + 2 * entry.required.count)
            guard !object.member(entry.key).isUndefined else { continue }
            if let missing = entry.required.first(where: { object.member($0.bytes).isUndefined }) {
                return fail(.dependency(missing, of: .string(entry.key)))
            }
            if let schema = entry.schema, try !passes(schema, object, marks) { return fail(.part(schema)) }
        }
        return true
    }

    /// Checks the other keywords, and applies `rest` to the items or members that they have not evaluated.
    @inline(never)
    private mutating func checkAll(
        _ node: Node, _ value: Value, rest: Node, _ marks: Marks?
    ) throws(EvaluationError) -> Bool {
        let words = try budget.borrow(words: (Int(value.count) + 63) / 64)
        defer { budget.giveBack(words) }
        let own = words.baseAddress
        guard try checkContents(node, value, own), try checkParts(node, value, own) else { return false }
        try budget.spend(Int(value.count))
        for position in 0..<Int(value.count) where words[position / 64] >> (position % 64) & 1 == 0 {
            let part = value.kind == .array ? value.elements[position] : value.members[position].value
            guard try passes(rest, part) else { return fail(.inside(position, rest)) }
        }
        marks?.update(repeating: .max, count: words.count)
        return true
    }

    // MARK: Subschemas for the same value

    @inline(never)
    private mutating func checkParts(_ node: Node, _ value: Value, _ marks: Marks?) throws(EvaluationError) -> Bool {
        try budget.spend(node.pointee.allOf.count)
        for part in node.pointee.allOf where try !passes(part, value, marks) { return fail(.part(part)) }
        var hasMatch = node.pointee.anyOf.isEmpty
        for branch in node.pointee.anyOf where try attempt(branch, value, marks) {
            hasMatch = true
            if marks == nil { break }
        }
        guard hasMatch else { return fail(.noBranch(node.pointee.anyOf)) }
        let branches = node.pointee.oneOf
        var match: Int?
        for position in branches.indices where try attempt(branches[position], value, marks) {
            if let match { return fail(.twoBranches(match, position)) }
            match = position
        }
        guard match != nil || branches.isEmpty else { return fail(.noBranch(branches)) }
        if let excluded = node.pointee.not, try attempt(excluded, value, nil) { return fail(.excluded) }
        guard let condition = node.pointee.condition,
            let part = try attempt(condition, value, marks) ? node.pointee.then : node.pointee.otherwise
        else { return true }
        return try passes(part, value, marks) || fail(.part(part))
    }

    /// Applies a subschema that may fail while its parent passes. It has evaluated nothing then.
    private mutating func attempt(_ node: Node, _ value: Value, _ marks: Marks?) throws(EvaluationError) -> Bool {
        try budget.spend(1)
        guard let marks else { return try passes(node, value, nil) }
        let words = try budget.borrow(words: (Int(value.count) + 63) / 64)
        defer { budget.giveBack(words) }
        guard try passes(node, value, words.baseAddress) else { return false }
        for index in words.indices { marks[index] |= words[index] }
        return true
    }
}

extension UnsafeMutablePointer<UInt64> {
    fileprivate func mark(_ position: Int) { self[position / 64] |= 1 << UInt64(position % 64) }
}
