/// Splits a statement with GROUP BY.
struct WindowSplitter {
    private static let units: [String: Int64] = ["ss": 1000, "mi": 60_000, "hh": 3_600_000, "dd": 86_400_000]
    private static let maxLength: Int64 = 366 * 86_400_000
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

    static func split(
        _ fields: SortedFields, where condition: Expression?, _ grouping: Grouping, time: Expression?
    ) throws(StatementSplit.Refusal) -> StatementSplit {
        // A bare path would hide its column from WHERE.
        let inputFields = fields.stateless.filter { $0.alias?.steps.isEmpty == true }
        let keys = grouping.keys.filter { $0.stateFunction?.isWindow != true }.map { aliased($0, in: inputFields) }
        let (length, hop) = try window(of: grouping)
        var splitter = WindowSplitter(fields, WindowShape(length: length, hop: hop, keyCount: keys.count))
        for field in inputFields { splitter.inputHasher.define(field) }
        splitter.take(keys: keys)
        if let condition {
            splitter.requireStateless(condition, "WHERE", hint: "put this condition into HAVING, after GROUP BY")
        }
        if time.flatMap(fields.statefulPart) != nil {
            splitter.problems.append(
                Diagnostic(
                    .misplacedState, grouping.span, "window.time cannot use an aggregate",
                    hint: "write a value of the message, such as payload.ts"))
        }
        let output = fields.all.map { splitter.rewrite($0.field) }
        let having = grouping.having.map { splitter.rewrite($0) }
        guard splitter.problems.isEmpty else { throw StatementSplit.Refusal(problems: splitter.problems) }
        splitter.shape.hasTime = time != nil
        let values = keys + splitter.arguments + (time.map { [$0] } ?? [])
        return StatementSplit(
            input: InputStatement(fields: inputFields, condition: condition, values: values), fields: output,
            condition: having, shape: .window(splitter.shape))
    }

    private init(_ fields: SortedFields, _ shape: WindowShape) {
        self.fields = fields
        self.shape = shape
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

    private static func window(of grouping: Grouping) throws(StatementSplit.Refusal) -> (length: Int64, hop: Int64) {
        func refusal(_ span: Range<Int>, _ message: String, _ hint: String) -> StatementSplit.Refusal {
            StatementSplit.Refusal(problems: [Diagnostic(.badWindow, span, message, hint: hint)])
        }
        let windows = grouping.keys.filter { $0.stateFunction?.isWindow == true }
        guard let window = windows.first else {
            let problem = grouping.keys.isEmpty ? "HAVING needs GROUP BY with a window" : "GROUP BY needs a window"
            throw StatementSplit.Refusal(problems: [
                Diagnostic(.missingWindow, grouping.span, problem, hint: "write \(example)")
            ])
        }
        guard windows.count == 1 else {
            throw refusal(windows[1].span, "a rule can have only one window", "write one rule for each")
        }
        let arguments = window.operands
        var name = arguments[0].reference.flatMap { $0.steps.isEmpty ? $0.name : nil }
        if case .literal(.string(let bytes)) = arguments[0].kind { name = String(decoding: bytes, as: UTF8.self) }
        guard let unit = name.flatMap({ units[$0.lowercased()] }) else {
            throw refusal(
                arguments[0].span, "this is not a valid window unit",
                "the units are ss, mi, hh and dd: tumblingwindow(mi, 1)")
        }
        var lengths: [Int64] = []
        for argument in arguments.dropFirst() {
            guard let count = argument.integerLiteral, (1...maxLength / unit).contains(Int64(count)) else {
                throw refusal(
                    argument.span, "a window's length must be a whole number of units", "write 1 second to 366 days")
            }
            lengths.append(Int64(count) * unit)
        }
        let length = lengths[0]
        let hop = lengths[lengths.count - 1]
        guard length % hop == 0, length / hop <= WindowShape.maxHops else {
            throw refusal(
                window.span, "a window must span 1 to \(WindowShape.maxHops) whole hops",
                "the length comes first: hoppingwindow(mi, 5, 1) reports five minutes every minute")
        }
        return (length, hop)
    }

    private mutating func take(keys: [Expression]) {
        for key in keys {
            requireStateless(key, "GROUP BY", hint: "group by a value of the message")
            if case .literal = key.kind {
                problems.append(
                    Diagnostic(.badWindow, key.span, "a constant is not a key", hint: "write the column or its alias"))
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
        } else if expression.isMessageAccessor, case .call(let name, _, _) = expression.kind {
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
        case .tumblingWindow, .hoppingWindow:
            problems.append(
                Diagnostic(
                    .misplacedState, call.span, "a window belongs in GROUP BY",
                    hint: "select window_start() or window_end()"))
            return call
        case .lag:
            problems.append(
                Diagnostic(
                    .misplacedState, call.span, "a rule can have a window or lag, not both",
                    hint: "republish its rows to a second rule"))
            return call
        default: break
        }
        let argument = call.operands[0]
        requireStateless(argument, "an aggregate", hint: "republish the rows to a second rule")
        let hash = inputHasher.hash(call)
        let index = aggregateHashes.firstIndex(of: hash) ?? aggregateHashes.count
        if index == aggregateHashes.count {
            aggregateHashes.append(hash)
            arguments.append(argument)
            shape.aggregates.append((function, call.span))
        }
        return OperatorEvent.column(WindowShape.Property.allCases.count + shape.keyCount + index, at: call.span)
    }
}
