/// Splits a statement with GROUP BY.
struct WindowSplitter {
    static let example = "GROUP BY clientid, tumblingwindow(mi, 1)"

    private let fields: SortedFields
    private var shape: WindowShape
    private var problems: [Diagnostic] = []
    /// With the aliases that the input statement has.
    private var inputHasher = ExpressionHasher()
    /// With the aliases of the fields so far.
    private var outputHasher = ExpressionHasher()
    private var aliases: Set<String> = []
    private var keyHashes: [UInt64] = []
    private var aggregateHashes: [UInt64] = []
    private var arguments: [Expression] = []

    /// - Parameter statement: with the fields and the loop.
    /// - Returns: the part for each event, and the part that makes a row of a window's ``OperatorEvent``.
    static func split(
        _ statement: InputStatement, where written: Expression?, _ grouping: Grouping, time: Expression?,
        columns: Set<String>
    ) throws(SplitRefusal) -> (input: InputStatement, shape: WindowShape, output: Statement) {
        let fields = SortedFields(statement.fields, by: .window, columns: columns)
        try SplitRefusal.raise(fields.laterAliases)
        // A bare path would hide its column from WHERE.
        let inputFields = fields.stateless.filter { $0.alias?.steps.isEmpty == true }
        let keys = grouping.keys.filter { $0.stateFunction?.isWindow != true }.map { aliased($0, in: inputFields) }
        var splitter = WindowSplitter(
            fields: fields, shape: WindowShape(kind: try window(of: grouping), keyCount: keys.count))
        for field in inputFields { splitter.inputHasher.define(field) }
        splitter.take(keys: keys)
        let condition = Expression.both(written, grouping.filter)
        for case let part? in [condition, grouping.trigger] {
            splitter.requireStateless(part, "WHERE", hint: "put this condition into HAVING, after GROUP BY")
        }
        if time.flatMap(fields.statefulPart) != nil {
            splitter.problems.append(
                Diagnostic(
                    .misplacedState, grouping.span, "window.time cannot use an aggregate",
                    hint: "write a value of the message, such as payload.ts"))
        }
        let output = fields.all.map { splitter.rewrite($0.field) }
        let having = grouping.having.map { splitter.rewrite($0) }
        try SplitRefusal.raise(splitter.problems)
        splitter.shape.hasTime = time != nil
        splitter.shape.isOfElements = statement.loop != nil
        splitter.shape.hasTrigger = grouping.trigger != nil
        var input = statement
        input.fields = inputFields
        input.condition = condition.map(GuardedCondition.init(plain:))
        let trigger = grouping.trigger.map { $0.replaced(by: .literal(.boolean(true))).only(if: $0) }
        input.values = keys + splitter.arguments + [time, trigger].compactMap { $0 }
        return (
            input, splitter.shape,
            Statement(body: .select(output), topics: [], condition: having, span: 0..<0, hasAllNames: true)
        )
    }

    /// A key that repeats a field means that field, even if its alias hides a column that the key reads.
    private static func aliased(_ key: Expression, in fields: [Field]) -> Expression {
        let hasher = ExpressionHasher()
        guard key.reference == nil,
            let field = fields.last(where: { $0.expression.map(hasher.hash) == hasher.hash(key) }),
            let alias = field.alias, key.first(where: { $0.reference?.name == alias.name }) != nil
        else { return key }
        return Expression(kind: .reference(alias), span: key.span, form: .plain)
    }

    private static func window(of grouping: Grouping) throws(SplitRefusal) -> WindowKind {
        let windows = grouping.keys.filter { $0.stateFunction?.isWindow == true }
        guard let window = windows.first else {
            let problem = grouping.keys.isEmpty ? "HAVING needs GROUP BY with a window" : "GROUP BY needs a window"
            throw SplitRefusal(problems: [Diagnostic(.missingWindow, grouping.span, problem, hint: "write \(example)")])
        }
        guard windows.count == 1 else {
            throw SplitRefusal(problems: [
                Diagnostic(
                    .badWindow, windows[1].span, "a rule can have only one window", hint: "write one rule for each")
            ])
        }
        return try WindowKind(window)
    }

    private mutating func take(keys: [Expression]) {
        for key in keys {
            requireStateless(key, "GROUP BY", hint: "group by a value of the message")
            if case .literal = key.kind {
                problems.append(
                    Diagnostic(.badWindow, key.span, "a constant is not a key", hint: "write the column or its alias"))
            }
            if inputHasher.isPayload(key) {
                shape.payloadColumns.insert(WindowShape.Property.allCases.count + keyHashes.count)
            }
            keyHashes.append(inputHasher.hash(key))
        }
    }

    private mutating func requireStateless(_ expression: Expression, _ place: String, hint: String) {
        guard let part = fields.statefulPart(of: expression) else { return }
        let what = part.stateFunction.map { "\($0.rawValue)()" } ?? "the aggregate `\(part.reference?.name ?? "")`"
        problems.append(Diagnostic(.misplacedState, part.span, "\(what) is not allowed in \(place)", hint: hint))
    }

    private mutating func rewrite(_ field: Field) -> Field {
        guard let value = field.expression else {
            problems.append(
                Diagnostic(
                    .notGrouped, field.span, "a window has no columns for `*` to copy", hint: "list keys and aggregates"
                ))
            return field
        }
        let rewritten = field.replacing(rewrite(value))
        outputHasher.define(field)
        if let alias = field.alias { aliases.insert(alias.name) }
        return rewritten
    }

    private mutating func rewrite(_ expression: Expression) -> Expression {
        let firstKey = WindowShape.Property.allCases.count
        if let key = keyHashes.firstIndex(of: outputHasher.hash(expression)) {
            return OperatorEvent.column(firstKey + key, at: expression.span)
        }
        if let function = expression.stateFunction { return rewrite(expression, calling: function) }
        if let reference = expression.reference {
            guard !aliases.contains(reference.name) else { return expression }
            for (length, hash) in outputHasher.prefixes(of: reference).enumerated() {
                guard case .reference = expression.kind, let key = keyHashes.firstIndex(of: hash) else { continue }
                return OperatorEvent.column(
                    firstKey + key, steps: Array(reference.steps[length...]), at: expression.span)
            }
            reportUngrouped(reference.name + reference.steps.map(\.description).joined(), expression.span)
        } else if FunctionTable.readsMessage(expression), case .call(let name, _, _) = expression.kind {
            reportUngrouped("\(name)()", expression.span)
        }
        return expression.mappingOperands { rewrite($0) }
    }

    private mutating func reportUngrouped(_ text: String, _ span: Range<Int>) {
        problems.append(
            Diagnostic(
                .notGrouped, span, "`\(text)` is neither a key nor an aggregate",
                hint: "add it to GROUP BY, or write last_value(\(text))"))
    }

    private mutating func rewrite(_ call: Expression, calling function: StateFunction) -> Expression {
        func column(_ property: WindowShape.Property) -> Expression {
            OperatorEvent.column(property.rawValue, at: call.span)
        }
        switch function {
        case .windowStart: return column(.start)
        case .windowEnd: return column(.end)
        case .windowPartial: return column(.isPartial)
        case .count where call.operands.isEmpty || call.operands[0].integerLiteral != nil: return column(.count)
        case _ where function.isWindow:
            problems.append(
                Diagnostic(
                    .misplacedState, call.span, "a window belongs in GROUP BY",
                    hint: "select window_start() or window_end()"))
            return call
        case _ where function.role == .analytic:
            problems.append(
                Diagnostic(
                    .notGrouped, call.span, "\(function.rawValue)() has a value for each message, not for each window",
                    hint: "put it into an aggregate, as in sum(x - lag(x))"))
            return call
        default: break
        }
        requireStateless(call.operands[0], "an aggregate", hint: "republish the rows to a second rule")
        let hash = inputHasher.hash(call)
        let index = aggregateHashes.firstIndex(of: hash) ?? aggregateHashes.count
        if index == aggregateHashes.count {
            aggregateHashes.append(hash)
            add(call, calling: function)
        }
        let number = WindowShape.Property.allCases.count + shape.keyCount + index
        if inputHasher.isPayload(call.operands[0]) { shape.payloadColumns.insert(number) }
        return OperatorEvent.column(number, at: call.span)
    }

    private mutating func add(_ call: Expression, calling function: StateFunction) {
        let operands = call.operands
        var aggregate = WindowShape.Aggregate(function: function, span: call.span, owner: arguments.count)
        if function.isPercentile {
            aggregate.owner =
                arguments.indices.first {
                    shape.aggregates[$0].function.isPercentile
                        && inputHasher.hash(arguments[$0]) == inputHasher.hash(operands[0])
                } ?? arguments.count
            if operands.count > 1 { aggregate.fraction = fraction(operands[1]) }
        } else if operands.count > 1, operands[1].booleanLiteral != true {
            problems.append(
                Diagnostic(
                    .misplacedForm, operands[1].span, "aggregates always skip missing values", hint: "write true"))
        }
        arguments.append(operands[0])
        shape.aggregates.append(aggregate)
    }

    private mutating func fraction(_ argument: Expression) -> Double {
        var value = argument.integerLiteral.map(Double.init)
        if case .literal(.float(let bits)) = argument.kind { value = Double(bitPattern: bits) }
        if let value, (0...1).contains(value) { return value }
        problems.append(
            Diagnostic(
                .misplacedForm, argument.span, "the fraction must be a number from 0 to 1",
                hint: "write 0.95 for the 95th percentile"))
        return 0
    }
}
