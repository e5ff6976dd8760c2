/// Splits a statement with analytic functions into the part that needs only the event, and the part that needs the cells.
struct AnalyticSplitter {
    struct Parts {
        let input: InputStatement
        let shape: AnalyticShape
        /// The statements of the computed arguments. They read an ``OperatorEvent``, like the next.
        let arguments: [InputStatement]
        let output: InputStatement
    }

    private let fields: SortedFields
    private let partitions: [Int: [Expression]]
    private let defaultKeys: [Expression]
    private var problems: [Diagnostic] = []
    /// With the aliases of the stateless fields.
    private var hasher = ExpressionHasher()
    /// With those of the stateful fields so far, too.
    private var cellHasher = ExpressionHasher()
    /// The stateful fields so far, as the output statement has them.
    private var outputFields: [Field] = []
    private var keys: [Expression]?
    private var arguments: [Expression] = []
    private var computed: [InputStatement] = []
    private var captures: [(hash: UInt64, value: Expression)] = []
    private var payloadCells: Set<Int> = []
    private var shape = AnalyticShape()

    /// - Parameter defaultKeys: for the calls without PARTITION BY.
    static func split(
        _ statement: InputStatement, partitions: [Int: [Expression]], defaultKeys: [Expression], columns: Set<String>
    ) throws(SplitRefusal) -> Parts {
        let fields = SortedFields(statement.fields, by: .analytic, columns: columns)
        try SplitRefusal.raise(fields.laterAliases + fields.sharedRoots)
        var splitter = AnalyticSplitter(
            fields: fields, partitions: partitions,
            defaultKeys: defaultKeys.filter { fields.statefulPart(of: $0) == nil })
        for field in (statement.loop?.fields ?? []) + fields.stateless { splitter.hasher.define(field) }
        splitter.cellHasher = splitter.hasher
        var input = InputStatement(
            loop: statement.loop, fields: fields.stateless, row: statement.row == .none ? .none : .plain,
            missingOperand: .givesUndefined)
        var rest = statement
        if statement.filter?.terms.allSatisfy({ fields.statefulPart(of: $0.test) == nil }) == true {
            input.filter = rest.filter.take()
        }
        if let selection = statement.selection {
            (input.selection, rest.selection) = EarlyFilter(fields).divide(selection)
        }
        let output = splitter.rewrite(rest)
        try SplitRefusal.raise(splitter.problems)
        let keys = splitter.keys ?? []
        splitter.shape.outputs = Set(splitter.outputFields.compactMap { $0.alias?.name })
        splitter.shape.keyCount = keys.count
        splitter.shape.keyHash = ExpressionHasher.mix(0, hashes: keys.map(splitter.hasher.hash))
        splitter.shape.argumentCount = splitter.arguments.count
        splitter.shape.captureCount = splitter.captures.count
        input.values = keys + splitter.arguments + splitter.captures.map(\.value)
        return Parts(input: input, shape: splitter.shape, arguments: splitter.computed, output: output)
    }

    /// The order of the cells and captures is stored.
    private mutating func rewrite(_ statement: InputStatement) -> InputStatement {
        for (field, isStateful) in fields.all where isStateful {
            guard let value = field.expression else { continue }
            let rewritten = field.replacing(rewrite(value))
            outputFields.append(rewritten)
            cellHasher.define(field)
        }
        var output = InputStatement(fields: outputFields, row: statement.row)
        output.condition = statement.condition?.mapping { rewrite($0) }
        output.values = statement.values.map { rewrite($0) }
        output.filter = statement.filter?.mapping { rewrite($0) }
        output.clear = statement.clear?.mapping { rewrite($0) }
        output.duration = statement.duration.map { rewrite($0) }
        output.selection = statement.selection.map { rewrite($0) }
        output.missingOperand = statement.row == .plain ? .skipsEvent : .givesUndefined
        return output
    }

    private mutating func rewrite(_ expression: Expression) -> Expression {
        if let function = expression.stateFunction {
            guard function.role != .analytic else { return rewrite(expression, calling: function) }
            problems.append(
                Diagnostic(
                    .missingWindow, expression.span, "\(function.rawValue)() needs GROUP BY with a window",
                    hint: "add \(WindowSplitter.example) after FROM and WHERE"))
            return expression
        }
        let isOfEvent = expression.reference.map { read in !outputFields.contains { $0.alias?.name == read.name } }
        guard isOfEvent ?? FunctionTable.readsMessage(expression) else {
            return expression.mappingOperands { rewrite($0) }
        }
        let hash = hasher.hash(expression)
        let index = captures.firstIndex { $0.hash == hash } ?? captures.count
        if index == captures.count { captures.append((hash, expression)) }
        return column(.captured(index), at: expression.span)
    }

    // MARK: Calls

    private mutating func rewrite(_ call: Expression, calling function: StateFunction) -> Expression {
        takePartition(of: call)
        let operands = call.operands
        switch function {
        case .lag:
            let skipsMissing = operands.count < 4 || flag(operands[3])
            return lag(operands[0], by: operands.count > 1 ? offset(operands[1]) : 1, skipsMissing, in: call) {
                operands.count > 2 ? $0.rewrite(operands[2]) : nil
            }
        case .latest:
            let latest = column(.cell(cell(.latest, operands[0], in: call), offset: 0), at: call.span)
            return operands.count < 2 ? latest : latest.only(if: Self.exists(latest), otherwise: rewrite(operands[1]))
        case .hadChanged, .changedCol:
            let skipsMissing = flag(operands[0])
            let changes = operands.dropFirst().map { hasChanged($0, skipsMissing, in: call) }
            let any = changes.dropFirst().reduce(changes[0]) { call.replaced(by: .or($0, $1)) }
            return function == .hadChanged ? any : rewrite(operands[1]).only(if: any)
        default:
            if operands.count == 2 {
                problems.append(
                    Diagnostic(
                        .wrongArity, call.span, "\(function.rawValue)() takes both `begin` and `end`, or neither",
                        hint: "OVER (WHEN condition) skips messages"))
            }
            let hasBounds = operands.count > 1
            let argument = hasBounds ? call.replaced(by: .list(operands)) : operands[0]
            return column(.cell(cell(function, argument, hasBounds: hasBounds, in: call), offset: 0), at: call.span)
        }
    }

    /// Cells skip missing values, so a value that counts in any case is stored in a list.
    private mutating func lag(
        _ value: Expression, by offset: Int, _ skipsMissing: Bool, in call: Expression,
        default fallback: (inout Self) -> Expression?
    ) -> Expression {
        let argument = skipsMissing ? value : value.replaced(by: .list([value]))
        let source = AnalyticShape.Source.cell(cell(.lag, argument, in: call), offset: offset)
        let earlier = column(source, steps: skipsMissing ? [] : [.index(1, isFromEnd: false)], at: call.span)
        guard let fallback = fallback(&self) else { return earlier }
        return earlier.only(if: Self.exists(column(source, at: call.span)), otherwise: fallback)
    }

    private mutating func hasChanged(_ value: Expression, _ skipsMissing: Bool, in call: Expression) -> Expression {
        let earlier = lag(value, by: 1, skipsMissing, in: call) { _ in nil }
        let current = rewrite(value)
        // Lists compare `1` and `1.0` as equal, and take any two values.
        let differs = call.replaced(
            by: .not(
                call.replaced(
                    by: .comparison(.equal, call.replaced(by: .list([current])), call.replaced(by: .list([earlier]))))))
        return skipsMissing ? call.replaced(by: .and(Self.exists(current), differs)) : differs
    }

    private static func exists(_ value: Expression) -> Expression { value.passed(to: "is_not_null_var") }

    private mutating func cell(
        _ function: StateFunction, _ argument: Expression, hasBounds: Bool = false, in call: Expression
    ) -> Int {
        let isStateless = fields.statefulPart(of: argument) == nil
        let hash = ExpressionHasher.mix((isStateless ? hasher : cellHasher).hash(argument), function.rawValue)
        if let known = shape.cells.firstIndex(where: { $0.hash == hash }) { return known }
        let source: AnalyticShape.Cell.Argument
        if isStateless {
            source = .input(arguments.count)
            arguments.append(argument)
        } else {
            // This adds the cells that it depends on, so they come first.
            let value = rewrite(argument)
            source = .computed(computed.count)
            computed.append(
                InputStatement(fields: outputFields(readBy: value), values: [value], missingOperand: .givesUndefined))
        }
        if cellHasher.isPayload(argument) { payloadCells.insert(shape.cells.count) }
        shape.cells.append(
            .init(function: function, argument: source, hasBounds: hasBounds, hash: hash, span: call.span))
        return shape.cells.count - 1
    }

    private func outputFields(readBy value: Expression) -> [Field] {
        var readers = [value]
        var found: [Field] = []
        for field in outputFields.reversed() {
            let isRead = readers.contains {
                $0.first { $0.reference != nil && $0.reference?.name == field.alias?.name } != nil
            }
            guard isRead, let expression = field.expression else { continue }
            readers.append(expression)
            found.insert(field, at: 0)
        }
        return found
    }

    private mutating func column(_ source: AnalyticShape.Source, steps: [Reference.Step] = [], at span: Range<Int>)
        -> Expression
    {
        if !shape.columns.contains(source) { shape.columns.append(source) }
        let number = shape.columns.firstIndex(of: source) ?? 0
        let isPayload =
            switch source {
            case .cell(let cell, _): payloadCells.contains(cell)
            case .captured(let capture): hasher.isPayload(captures[capture].value)
            }
        if isPayload { shape.payloadColumns.insert(number) }
        return OperatorEvent.column(number, steps: steps, at: span)
    }

    // MARK: Checks

    private mutating func takePartition(of call: Expression) {
        guard case .call(let name, _, let nameSpan) = call.kind else { return }
        let partition = partitions[nameSpan.lowerBound] ?? defaultKeys
        for case let part? in partition.map(fields.statefulPart) {
            problems.append(
                Diagnostic(
                    .misplacedState, part.span, "this needs state, and only a value of the message is allowed here",
                    hint: "write PARTITION BY clientid"))
        }
        if let keys, keys.map(hasher.hash) != partition.map(hasher.hash) {
            problems.append(
                Diagnostic(
                    .misplacedState, call.span, "this \(name) has a different partition from the first one",
                    hint: "write the same OVER (PARTITION BY …) after each"))
        }
        keys = keys ?? partition
    }

    private mutating func offset(_ argument: Expression) -> Int {
        if let offset = argument.integerLiteral, (1...AnalyticShape.maxOffset).contains(offset) { return offset }
        problems.append(
            Diagnostic(
                .misplacedState, argument.span, "the offset must be a number from 1 to \(AnalyticShape.maxOffset)",
                hint: "lag(value, 1, default) is the previous value"))
        return 1
    }

    private mutating func flag(_ argument: Expression) -> Bool {
        if let flag = argument.booleanLiteral { return flag }
        problems.append(
            Diagnostic(
                .misplacedForm, argument.span, "this must be true or false",
                hint: "true skips the messages in which the value is null or undefined"))
        return true
    }
}
