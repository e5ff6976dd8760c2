/// A compiled expression of a client attribute or a message transformation. Immutable, and shared by all threads.
/// [EMQX variform]
package final class VariformExpression: Sendable {
    package enum Purpose: Sendable, Equatable {
        /// It has no clock, randomness or environment.
        case clientAttribute
        /// In version 1, as in EMQX, a sole boolean is text, and a sole variable that is null is the empty text.
        case transformation(RuleVersion)
    }

    /// The variables that it reads, as they are written. Its user decides which names are valid.
    package let variables: [String]
    package let functions: Set<String>
    /// An error names the variable or the function, and never quotes a value.
    let evaluate: Evaluator
    /// Owns the memory of its literals.
    private let literals = LiteralPool()

    package init(_ text: String, for purpose: Purpose) throws(VariformError) {
        let syntax = try VariformSyntax(parsing: text)
        variables = syntax.parts.compactMap { if case .variable(let name) = $0 { name } else { nil } }
        functions = Set(syntax.parts.compactMap { if case .call(let name, _) = $0 { name } else { nil } })
        evaluate = try VariformCompiler(purpose: purpose, literals: literals).compileWhole(syntax)
    }

    /// The keys that lead to a variable's value. The name of a user property or an attribute may contain dots.
    package static func path(of variable: String) -> [String] {
        let isFlat = variable.hasPrefix("user_property.") || variable.hasPrefix("client_attrs.")
        return variable.split(separator: ".", maxSplits: isFlat ? 1 : .max, omittingEmptySubsequences: false)
            .map(String.init)
    }

    /// Evaluates it for variables that are text. Not for the message path.
    /// - Returns: nil if it fails, or gives an array.
    package func text(given variable: (String) -> String?) -> String? {
        var columns: [String: StoredValue] = [:]
        var members: [String: [String: StoredValue]] = [:]
        for name in variables {
            guard let value = variable(name).map({ StoredValue.string(Array($0.utf8)) }) else { continue }
            let path = Self.path(of: name)
            if path.count == 1 { columns[name] = value } else { members[path[0], default: [:]][path[1]] = value }
        }
        columns.merge(members.mapValues { StoredValue(members: $0) }) { $1 }
        let event = DictionaryEvent(columns.map { ($0.key, $0.value) })
        let context = EvaluationContext(node: "")
        defer { withExtendedLifetime((event, context)) {} }
        do throws(EvaluationError) {
            try context.frame.begin(event, slotCount: 0)
            let value = try evaluate(context.frame)
            guard value.kind != .array else { return nil }
            return String(decoding: try value.text(in: context.arena).bytes, as: UTF8.self)
        } catch { return nil }
    }
}

/// Turns a syntax tree into closures.
private struct VariformCompiler {
    let purpose: VariformExpression.Purpose
    let literals: LiteralPool

    func compileWhole(_ syntax: VariformSyntax) throws(VariformError) -> Evaluator {
        guard case .transformation(let version) = purpose else { return try compile(syntax) }
        switch syntax {
        case .literal(.boolean(let flag)) where version < .v2:
            return try compile(.literal(.string(Array("\(flag)".utf8))))
        case .variable(let name) where version >= .v2: return try variable(name, null: .null)
        default: return try compile(syntax)
        }
    }

    private func compile(_ syntax: VariformSyntax) throws(VariformError) -> Evaluator {
        switch syntax {
        case .literal(let stored):
            let value = try literal(stored)
            return { _ in value }
        case .variable(let name): return try variable(name, null: .emptyString)
        case .array(let items):
            let items = try items.map(compile)
            return { frame throws(EvaluationError) in .array(try Self.values(of: items, frame)) }
        case .call("coalesce", let arguments) where !arguments.isEmpty:
            // Each item of a written list is evaluated on its own, so that one without a value does not fail the others.
            if arguments.count == 1, case .array(let items) = arguments[0] {
                return Self.coalesce(try items.map(compile), searchesArray: false)
            }
            // For an attribute, a sole array stays one, which sets nothing and so opens no access.
            return Self.coalesce(
                try arguments.map(compile), searchesArray: arguments.count == 1 && purpose != .clientAttribute)
        case .call(let name, let arguments): return try call(name, try arguments.map(compile))
        }
    }

    private func literal(_ stored: StoredValue) throws(VariformError) -> Value {
        do { return try literals.value(stored) } catch { throw VariformError(error.explanation) }
    }

    /// - Parameter null: what null reads as.
    private func variable(_ name: String, null: Value) throws(VariformError) -> Evaluator {
        let path = VariformExpression.path(of: name)
        let column = Column(path[0])
        let keys = try path.dropFirst().map { key throws(VariformError) in try literal(.string(Array(key.utf8))) }
        let missing = EvaluationError.badArgument(function: "", reason: "\(name) has no value")
        return { frame throws(EvaluationError) in
            var value = try frame.column(column)
            for key in keys { value = value.member(key.bytes) }
            guard !value.isUndefined else { throw missing }
            return value.kind == .null ? null : value
        }
    }

    private func call(_ name: String, _ arguments: [Evaluator]) throws(VariformError) -> Evaluator {
        switch (name, arguments.count) {
        case ("iif", 3):
            return { frame throws(EvaluationError) in
                let condition = try Self.orEmpty(arguments[0], frame)
                let holds = condition.kind == .boolean ? condition.boolean : !Self.isEmpty(condition)
                return try arguments[holds ? 1 : 2](frame)
            }
        case ("is_empty", 1), ("is_empty_val", 1):
            return { frame throws(EvaluationError) in .boolean(Self.isEmpty(try Self.orEmpty(arguments[0], frame))) }
        default: break
        }
        let function = try VariformFunctions.function(named: name, count: arguments.count, for: purpose)
        let (body, slowness) = (function.body, function.mayBeSlow ? EvaluationLimits.slowCall : 0)
        return { frame throws(EvaluationError) in
            let values = try Self.values(of: arguments, frame)
            frame.hasten(slowness)
            try frame.takeSteps(1)
            do throws(EvaluationError) { return try frame.call(body, values) } catch {
                throw error.isBound ? error : Self.failure(of: name, values)
            }
        }
    }

    /// A function's own explanation may quote its arguments, which stem from a payload.
    private static func failure(of name: String, _ values: Arguments) -> EvaluationError {
        let kinds = values.map { "\($0.kind)" }.joined(separator: ", ")
        return .badArgument(function: "", reason: "\(name) fails for its arguments (\(kinds))")
    }

    private static func values(of items: [Evaluator], _ frame: EvaluationFrame) throws(EvaluationError) -> Arguments {
        let values = try frame.arena.allocate(Value.self, count: items.count)
        for index in items.indices {
            values[index] = try items[index](frame)
            frame.hasten(for: values[index])
            try frame.take(values[index])
        }
        return Arguments(values)
    }

    // MARK: Empty values

    /// - Parameter searchesArray: whether an array stands for its elements.
    private static func coalesce(_ candidates: [Evaluator], searchesArray: Bool) -> Evaluator {
        { frame throws(EvaluationError) in
            for candidate in candidates {
                let value = try orEmpty(candidate, frame)
                if searchesArray, value.kind == .array { return value.elements.first { !isEmpty($0) } ?? .emptyString }
                if !isEmpty(value) { return value }
            }
            return .emptyString
        }
    }

    private static func orEmpty(_ evaluate: Evaluator, _ frame: EvaluationFrame) throws(EvaluationError) -> Value {
        do { return try evaluate(frame) } catch {
            if error.isBound { throw error }
            return .emptyString
        }
    }

    private static func isEmpty(_ value: Value) -> Bool {
        value.isMissing || value.count == 0 && (value.isText || value.kind == .array)
    }
}
