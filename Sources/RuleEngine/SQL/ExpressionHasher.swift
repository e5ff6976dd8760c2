import Buffers

/// Hashes what an expression computes, whatever its spacing and aliases. The hashes name stored state, so they never change.
package struct ExpressionHasher {
    private var aliases: [String: UInt64] = [:]

    /// From here on, the field's alias hashes like its value.
    mutating func define(_ field: Field) {
        guard case .expression(let value) = field.value, let alias = field.alias, alias.steps.isEmpty else { return }
        aliases[alias.name] = hash(value)
    }

    func hash(_ expression: Expression) -> UInt64 {
        let label: String
        switch expression.kind {
        case .reference(let reference): return prefixes(of: reference).last ?? 0
        case .rangeOf(let reference, let first, let last):
            return Self.mix(prefixes(of: reference).last ?? 0, "[\(first)..\(last)]")
        case .literal(.string(let bytes)): return Self.mix(Self.mix(0, "text"), bytes)
        case .literal(.float(let bits)): label = "float \(bits)"
        case .literal(.boolean(let value)): label = "\(value)"
        case .literal(.null): label = "null"
        case .literal(let value): label = "integer \(value.integerText)"
        case .range(let first, let last): label = "[\(first)..\(last)]"
        case .list: label = "list"
        // A new value of an enum keeps the rule's state.
        case .call(Expression.rankFunction, let arguments, _): return hash(arguments[0])
        case .call(let name, _, _): label = Expression.functionName(name) + "()"
        case .negate: label = "negate"
        // The parser's own sign around an aggregate's argument must not cost an upgraded rule its state.
        case .plus(let operand) where operand.span == expression.span: return hash(operand)
        case .plus: label = "plus"
        case .arithmetic(let operation, _, _): label = operation.rawValue
        case .comparison(let operation, _, _): label = "\(operation)"
        case .and: label = "and"
        case .or: label = "or"
        case .not: label = "not"
        case .isIn(_, _, let negated): label = negated ? "not in" : "in"
        case .choice(let operand, _, _): label = operand == nil ? "case" : "case of"
        case .invalid: label = "invalid"
        }
        return Self.mix(Self.mix(0, label), hashes: expression.operands.map(hash))
    }

    /// Whether it is the whole payload under any name, alone or in the list in which `lag` stores a value.
    func isPayload(_ expression: Expression) -> Bool {
        if case .list = expression.kind { return expression.operands.contains(where: isPayload) }
        return hash(expression) == Self.mix(1, "payload")
    }

    /// The hashes of the path's root, of the root with the first step, and so on.
    func prefixes(of reference: Reference) -> [UInt64] {
        var hashes = [aliases[reference.name] ?? Self.mix(1, reference.name)]
        for step in reference.steps { hashes.append(Self.mix(hashes[hashes.count - 1], step.description)) }
        return hashes
    }

    package static func mix(_ hash: UInt64, _ text: String) -> UInt64 { mix(hash, text.utf8) }

    static func mix(_ hash: UInt64, hashes: [UInt64]) -> UInt64 {
        hashes.reduce(mix(hash, "(")) { mix($0, String($1, radix: 16)) }
    }

    private static func mix(_ hash: UInt64, _ bytes: some Sequence<UInt8>) -> UInt64 {
        FNV1a.step(FNV1a.hash(bytes, from: hash ^ FNV1a.basis), 0x100)
    }
}
