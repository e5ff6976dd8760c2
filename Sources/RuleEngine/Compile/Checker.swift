/// Looks at the meaning of a statement: functions, events, columns, and what is legal but hardly meant.
struct Checker {
    var diagnostics = Findings()
    private(set) var events: Set<EventName> = []
    /// Columns of all events that FROM names.
    private(set) var known: Set<String> = []
    /// Names that fields or FOREACH made.
    private(set) var aliases: Set<String> = []
    /// Those that stand for a path, and FOREACH's element: the one may be missing, of the other what is in it.
    private var pathAliases: Set<String> = []
    private var element: String?
    /// Paths that the same condition asks for, as `is_not_null(payload.x)` does.
    private var guarded: Set<String> = []
    private var knowsGuards = false
    /// What the fields write below names that are columns: in WHERE nothing else is left of these columns.
    private var written: [String: [[String]]] = [:]
    private var isInWhere = false
    private var hasStar = false
    /// Where names begin that rather belong to a name with a dash.
    var dashes: Set<Int> = []
    /// What a condition over rows can name.
    private var rowMembers: Set<String>?
    private var isStatement = false
    /// With state, a bare path hides no column.
    private var isSplit = false
    private let resources: RuleResources
    let version: RuleVersion

    /// - Returns: what FROM stands for, each entry once, and the findings in the order of the text.
    static func check(_ statement: Statement, resources: RuleResources) -> (
        topics: [RuleTopic], diagnostics: [Diagnostic]
    ) {
        let (checker, topics) = checker(after: statement, resources: resources)
        return (topics, checker.diagnostics.all.sorted { $0.span.lowerBound < $1.span.lowerBound })
    }

    /// For an expression of one of the rule's keys, which can use the statement's columns and aliases.
    static func check(_ expression: Expression, isValue: Bool, beside statement: Statement, resources: RuleResources)
        -> [Diagnostic]
    {
        var checker = checker(after: statement, resources: resources).checker
        checker.diagnostics = Findings()
        checker.dashes = []
        checker.isStatement = false
        if isValue { checker.check(expression) } else { checker.checkCondition(expression) }
        return checker.diagnostics.all.sorted { $0.span.lowerBound < $1.span.lowerBound }
    }

    private static func checker(after statement: Statement, resources: RuleResources) -> (
        checker: Checker, topics: [RuleTopic]
    ) {
        var checker = Checker(resources: resources, version: statement.version)
        checker.isStatement = true
        checker.isSplit = statement.stateSpan != nil
        let topics = checker.checkTopics(statement)
        switch statement.body {
        case .select(let fields): checker.check(fields)
        case .foreach(let fields, let each, let inCase): checker.checkForeach(fields, each, inCase, statement.condition)
        }
        if case .select = statement.body, let condition = statement.condition { checker.checkWhere(condition) }
        let keys = (statement.grouping?.keys ?? []) + statement.partitions.values.joined()
        for key in keys { checker.check(key) }
        for case let condition? in [
            statement.grouping?.filter, statement.grouping?.trigger, statement.grouping?.having,
        ] {
            checker.checkCondition(condition)
        }
        return (checker, topics)
    }

    /// - Parameter outputs: the members of the rule's rows; nil when they are not known.
    /// - Returns: what there is to say about a condition over a rule's rows.
    static func check(
        _ condition: Expression, over outputs: Set<String>?, resources: RuleResources, version: RuleVersion
    ) -> [Diagnostic] {
        var checker = Checker(resources: resources, version: version)
        checker.rowMembers = outputs
        checker.checkCondition(condition)
        return checker.diagnostics.all.sorted { $0.span.lowerBound < $1.span.lowerBound }
    }

    // MARK: clauses

    private mutating func checkTopics(_ statement: Statement) -> [RuleTopic] {
        var topics: [RuleTopic] = []
        var seen: Set<RuleTopic> = []
        for topic in statement.topics {
            let (resolved, diagnostic) = RuleTopic.resolve(topic)
            if let diagnostic { diagnostics.append(diagnostic) }
            for one in resolved where seen.insert(one).inserted { topics.append(one) }
            if ["#", "+/#"].contains(topic.text), statement.condition == nil, statement.grouping == nil {
                diagnostics.append(
                    Diagnostic(
                        .everyMessage, topic.span, "this rule matches every message on the broker",
                        hint: "name the topics, or filter with WHERE"))
            }
        }
        events.formUnion(topics.map(\.event))
        for event in events { known.formUnion(event.columns) }
        if !events.isDisjoint(with: [.messagePublish, .bridgeMessage]) {
            known.formUnion(resources.payloads.addedColumns)
        }
        known.insert("metadata")
        return topics
    }

    private mutating func check(_ fields: [Field]) {
        for (index, field) in fields.enumerated() {
            guard case .expression(let expression) = field.value else {
                hasStar = true
                // The payload is in the row as it came, also where a path of it was before.
                written["payload"] = nil
                checkStar(behind: fields[..<index])
                continue
            }
            check(expression)
            checkForeignWord(expression, field, isFirst: index == 0)
            checkForgottenComma(expression, field)
            if field.alias == nil { checkTextLikeColumn(expression) }
            noteTarget(field, expression)
            if let alias = field.alias {
                for case .variable(let reference) in alias.steps { check(reference) }
                aliases.insert(alias.name)
                if alias.steps.isEmpty, case .reference(let reference) = expression.kind, !reference.steps.isEmpty {
                    pathAliases.insert(alias.name)
                }
            }
        }
    }

    /// A field that writes along a path makes the row's member, which hides the column of that name in WHERE.
    private mutating func noteTarget(_ field: Field, _ expression: Expression) {
        // The payload itself can still be read there, as long as no `*` has put it into the row.
        if let alias = field.alias, alias.name == "payload", !hasStar { return }
        var target = field.alias
        if target == nil {
            switch expression.kind {
            case .reference(let reference), .rangeOf(let reference, _, _): target = reference
            default: break
            }
        }
        // Behind `*` a path of the payload changes the whole payload, and hides nothing.
        guard let target, field.alias != nil || !hasStar || target.name != "payload" else { return }
        written[target.name, default: []].append(target.steps.map(\.description))
    }

    private mutating func checkWhere(_ condition: Expression) {
        isInWhere = true
        checkCondition(condition)
        isInWhere = false
    }

    private mutating func checkHidden(_ reference: Reference) {
        guard version < .v2, isInWhere, !isSplit, let paths = written[reference.name], !reference.steps.isEmpty else {
            return
        }
        let steps = reference.steps.map(\.description)
        guard paths.allSatisfy({ path in !zip(path, steps).allSatisfy { $0 == $1 } }) else { return }
        diagnostics.append(
            Diagnostic(
                .hiddenColumn, reference.span,
                "\(path(reference)) is undefined in WHERE, where the field `\(reference.name)\(paths[0].joined())` hides the column",
                hint: "give that field an alias: \(reference.name)\(paths[0].joined()) AS …"))
    }

    private mutating func checkForeach(
        _ fields: [Field], _ each: [Field]?, _ inCase: Expression?, _ condition: Expression?
    ) {
        for field in fields {
            guard case .all = field.value else { continue }
            diagnostics.append(
                Diagnostic(
                    .foreachStar, field.span, "FOREACH takes an array, not `*`",
                    hint: "FOREACH payload.list AS item"))
        }
        if let alias = fields.last?.alias, !alias.steps.isEmpty {
            diagnostics.append(
                Diagnostic(.foreachAlias, alias.span, "the name of FOREACH's element must be a plain name, not a path"))
        }
        check(fields)
        if let condition { checkWhere(condition) }
        element = fields.last?.alias?.name ?? "item"
        aliases.insert(element ?? "item")
        if let inCase { checkCondition(inCase) }
        if let each { check(each) }
    }

    /// `SELECT DISTINCT x` reads as a column DISTINCT under the name x.
    private mutating func checkForeignWord(_ expression: Expression, _ field: Field, isFirst: Bool) {
        guard isFirst, case .reference(let reference) = expression.kind, reference.steps.isEmpty, field.alias != nil,
            reference.name.uppercased() == "DISTINCT"
        else { return }
        diagnostics.append(
            Diagnostic(.unknownColumn, reference.span, "there is no DISTINCT; this reads a column of that name"))
    }

    // MARK: expressions

    private mutating func check(_ expression: Expression) {
        guard !diagnostics.isFull else { return }
        switch expression.kind {
        case .literal, .range, .invalid: break
        case .reference(let reference), .rangeOf(let reference, _, _): check(reference)
        case .list(let elements): for element in elements { check(element) }
        case .call(let name, let arguments, let span):
            let isWhole = arguments.allSatisfy { if case .invalid = $0.kind { false } else { true } }
            checkCall(name, isWhole ? arguments.count : nil, span, expression.span)
            if let problem = resources.problem(calling: Expression.functionName(name), arguments) {
                diagnostics.append(problem)
            }
            // A window's unit is not a column.
            for argument in arguments where expression.stateFunction?.isWindow != true { check(argument) }
        case .negate(let operand), .plus(let operand): check(operand)
        case .arithmetic(let operation, let left, let right):
            if operation == .subtract { checkDash(left, right) }
            if version >= .v2, operation != .concatenate { checkNumbers(left, right, of: operation) }
            check(left)
            check(right)
        case .choice(let operand, let branches, let otherwise):
            if let operand { check(operand) }
            for branch in branches {
                if operand == nil { checkCondition(branch.when) } else { check(branch.when) }
                check(branch.then)
            }
            if let otherwise { check(otherwise) }
        case .comparison, .and, .or, .not, .isIn: checkCondition(expression)
        }
    }

    private mutating func checkCondition(_ expression: Expression) {
        guard !diagnostics.isFull else { return }
        switch expression.kind {
        case .comparison(let operation, let left, let right):
            check(left)
            check(right)
            if operation == .notEqual, version < .v2 { checkInequality(left, right, expression.span) }
            checkComparison(operation, left, right)
        case .and(let left, let right):
            let outside = (guarded, knowsGuards)
            // Once for `a AND b AND c …`.
            if !knowsGuards { guarded.formUnion(paths(neededBy: expression)) }
            knowsGuards = true
            checkCondition(left)
            checkCondition(right)
            (guarded, knowsGuards) = outside
        case .or(let left, let right):
            let outside = knowsGuards
            knowsGuards = false
            checkCondition(left)
            checkCondition(right)
            knowsGuards = outside
        case .not(let operand):
            switch operand.kind {
            case .comparison, .and, .or, .not, .isIn: checkCondition(operand)
            default: check(operand)
            }
        case .isIn(let value, let list, let isNegated):
            check(value)
            for element in list { check(element) }
            if version < .v2 { checkWords(value, list, isNegated, expression.span) }
        case .literal(let value):
            if case .boolean = value { break }
            if case .null = value { break }
            diagnostics.append(
                Diagnostic(
                    .literalCondition, expression.span, "this is neither true nor false",
                    hint: "compare it with something"))
        default: check(expression)
        }
    }

    /// The author of `x != 1` rarely knows that it is false where x is missing.
    private mutating func checkInequality(_ left: Expression, _ right: Expression, _ span: Range<Int>) {
        for side in [left, right] {
            guard case .reference(let reference) = side.kind else { continue }
            guard mayBeMissing(reference), !guarded.contains(path(reference)) else { continue }
            let problem = "`!=` is false where \(path(reference)) is missing"
            diagnostics.append(
                Diagnostic(
                    .inequalityOnMissing, span, problem, hint: "NOT (\(path(reference)) = …) is true in that case"))
            return
        }
    }

    private func mayBeMissing(_ reference: Reference) -> Bool {
        guard aliases.contains(reference.name) else {
            return !reference.steps.isEmpty || EventDeclaration.optionalColumns.contains(reference.name)
        }
        return reference.steps.isEmpty ? pathAliases.contains(reference.name) : reference.name == element
    }

    /// The paths that a condition is false without.
    private func paths(neededBy condition: Expression) -> Set<String> {
        switch condition.kind {
        case .and(let left, let right): return paths(neededBy: left).union(paths(neededBy: right))
        case .call(let name, let arguments, _):
            guard Expression.functionName(name).hasPrefix("is_"), !Expression.functionName(name).hasPrefix("is_null"),
                case .reference(let reference)? = arguments.first?.kind
            else { return [] }
            return [path(reference)]
        default: return []
        }
    }

    func path(_ reference: Reference) -> String {
        reference.name + reference.steps.map(\.description).joined()
    }

    private mutating func check(_ reference: Reference) {
        for case .variable(let index) in reference.steps where reference.name != "payload" { check(index) }
        checkHidden(reference)
        checkIndexes(reference)
        if let rowMembers { return checkMember(reference, rowMembers) }
        guard !known.contains(reference.name), !aliases.contains(reference.name), !known.isEmpty, !events.isEmpty else {
            return
        }
        guard reference.name.uppercased() != "DISTINCT", diagnostics.all.count < Findings.most else { return }
        if !dashes.contains(reference.nameSpan.lowerBound) { report(unknown: reference) }
    }

    private mutating func checkMember(_ reference: Reference, _ members: Set<String>) {
        guard !members.contains(reference.name), reference.name != "metadata" else { return }
        let names = members.sorted()
        let problem = "`\(reference.name)` is not produced by the rule's SELECT list (\(names.joined(separator: ", ")))"
        let hint = Suggestion.hint(for: reference.name, among: names)
        diagnostics.append(Diagnostic(.unknownColumn, reference.nameSpan, problem, hint: hint))
    }

    private mutating func checkCall(_ fullName: String, _ count: Int?, _ nameSpan: Range<Int>, _ span: Range<Int>) {
        let name = Expression.functionName(fullName)
        if name == "div" || name == "mod" {
            if let count, count != 2 {
                diagnostics.append(Diagnostic(.wrongArity, span, "\(name)() takes 2 arguments, not \(count)"))
            }
            return
        }
        guard let entry = FunctionTable.entry(named: name, in: version) else {
            diagnostics.append(
                Diagnostic(
                    .unknownFunction, nameSpan, "there is no function `\(fullName)`", hint: hint(forFunction: name)))
            return
        }
        if entry.group == .window, !isStatement || name != fullName {
            let problem = "\(fullName)() is not allowed here"
            return diagnostics.append(
                Diagnostic(.misplacedState, nameSpan, problem, hint: "select \(name)(…) with an alias, and use that"))
        }
        guard let count, !entry.takes(count) else { return }
        let parameters = entry.parameters.map { $0.isRest ? "\($0.name)…" : $0.isOptional ? "[\($0.name)]" : $0.name }
        diagnostics.append(
            Diagnostic(
                .wrongArity, span, "\(name)() does not take \(count) argument\(count == 1 ? "" : "s")",
                hint: "\(name)(\(parameters.joined(separator: ", ")))"))
    }
}
