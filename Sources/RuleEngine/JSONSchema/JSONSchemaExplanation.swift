import Buffers

/// Follows the causes of a failed check down to the value and keyword that a sender has to correct.
struct JSONSchemaExplanation {
    typealias Node = JSONSchemaNode.Reference

    private enum Step {
        case key(Bytes)
        case position(Int)
        /// Into the name of a member.
        case name
    }

    /// A branch of `anyOf` or `oneOf`, and how near the value is to it.
    private struct Candidate {
        let node: Node
        /// What the branch expects, if the value has another type.
        var kinds: JSONSchemaKinds?
        /// What it expects of the value or of a member, where `const` or `enum` tells the branches apart.
        var tag: (key: Bytes?, values: [Value])?
        /// Higher for a branch that lists more of the value's members.
        var score = 0
    }

    private var check: JSONSchemaCheck
    private var path: [Step] = []
    /// Whether the path leads through one of several branches that the sender may have meant.
    private var isGuess = false

    init(_ check: JSONSchemaCheck) {
        self.check = check
        self.check.budget.renew()
    }

    /// - Parameter value: one that fails the subschema.
    mutating func fault(of value: Value, under node: Node) -> PayloadFault {
        var fault: PayloadFault
        // The verdict stands when the budget ends, and the path is right as far as it goes.
        do { fault = try descend(node, value) } catch { fault = JSONSchemaCause.unspecific }
        if isGuess { fault.reason += " (in the closest alternative)" }
        for step in path.reversed() {
            switch step {
            case .key(let key): fault = fault.under(key: key)
            case .position(let position): fault = fault.under(position: position)
            case .name: fault.reason = "its name " + fault.reason
            }
        }
        return fault
    }

    private mutating func descend(_ start: Node, _ whole: Value) throws(EvaluationError) -> PayloadFault {
        var node = start
        var value = whole
        while let cause = try check.cause(node, value) {
            switch cause {
            case .part(let part): node = part
            case .inside(let position, let schema):
                path.append(value.kind == .array ? .position(position) : .key(value.members[position].key))
                value = value.kind == .array ? value.elements[position] : value.members[position].value
                node = schema
            case .name(let position, let schema):
                path += [.key(value.members[position].key), .name]
                value = .string(value.members[position].key)
                node = schema
            case .noBranch(let branches):
                var candidates: [Candidate] = []
                for branch in branches { candidates.append(try candidate(branch, value)) }
                if let fault = Self.commonFault(of: candidates) { return fault }
                node = closest(of: candidates)
            default: return cause.fault(of: value, under: node.pointee)
            }
        }
        return JSONSchemaCause.unspecific
    }

    private mutating func candidate(_ branch: Node, _ value: Value) throws(EvaluationError) -> Candidate {
        var candidate = Candidate(node: branch)
        var pending = [branch]
        while let node = pending.popLast() {
            try check.budget.spend(16 + 4 * node.pointee.properties.count)
            pending += node.pointee.allOf
            if !node.pointee.kinds.contains(JSONSchemaKinds(of: value)) { candidate.kinds = node.pointee.kinds }
            if let values = try missedValues(of: node, value) { candidate.tag = (nil, values) }
            for property in node.pointee.properties {
                let member = value.member(property.key)
                guard !member.isUndefined else { continue }
                candidate.score += 1
                guard let schema = property.schema, let allowed = schema.pointee.allowed else { continue }
                if let values = try missedValues(of: schema, member) {
                    // A longer list is an ordinary constraint more often than a tag.
                    if candidate.tag == nil, values.count == 1 { candidate.tag = (property.key, values) }
                } else {
                    candidate.score += allowed.count == 1 ? 1000 : 10
                }
            }
        }
        return candidate
    }

    /// The values of `enum` or `const`, if this is none of them.
    private mutating func missedValues(of node: Node, _ value: Value) throws(EvaluationError) -> [Value]? {
        guard let allowed = node.pointee.allowed else { return nil }
        try check.budget.spend(node.pointee.allowedSteps + allowed.count)
        return JSONSchemaCheck.contains(allowed, value) ? nil : Array(allowed)
    }

    /// What all branches object to: the value's type, or the tag that selects one of them.
    private static func commonFault(of candidates: [Candidate]) -> PayloadFault? {
        let rest = candidates.filter { $0.kinds == nil }
        guard let first = rest.first else {
            return JSONSchemaCause.fault(expecting: JSONSchemaKinds(candidates.compactMap(\.kinds)))
        }
        let tags = rest.compactMap(\.tag)
        let key = first.tag?.key
        guard tags.count == rest.count, tags.allSatisfy({ $0.key.map(Array.init) == key.map(Array.init) }) else {
            return nil
        }
        let fault = JSONSchemaCause.fault(expecting: tags.flatMap(\.values))
        return key.map { fault.under(key: $0) } ?? fault
    }

    /// - Parameter candidates: at least one accepts the value's type.
    private mutating func closest(of candidates: [Candidate]) -> Node {
        let typed = candidates.filter { $0.kinds == nil }
        let untagged = typed.filter { $0.tag == nil }
        if untagged.count != 1 { isGuess = true }
        let rest = untagged.isEmpty ? typed : untagged
        return rest.dropFirst().reduce(rest[0]) { $1.score > $0.score ? $1 : $0 }.node
    }
}
