import RuleEngine

/// The cell of an `acc_` function. It is stored as the list of its three properties.
struct RunningAggregate {
    private let function: StateFunction
    /// The sum, the minimum or the maximum; undefined without values.
    private var total = Value.undefined
    private var count = 0
    /// Whether `begin` has been true since `end` last was.
    private var hasBegun = false

    init(_ function: StateFunction, stored: Value) {
        self.function = function
        guard stored.elements.count == 3 else { return }
        total = stored.elements[0]
        count = stored.elements[1].integer
        hasBegun = stored.elements[2].isTrue
    }

    /// - Parameter bounds: the list of the value, `begin` and `end`.
    mutating func add(bounds: Value, in arena: Arena) throws(EvaluationError) {
        assert(bounds.elements.count == 3, "The splitter has made the list.")
        if !hasBegun {
            total = .undefined
            count = 0
            hasBegun = bounds.elements[1].isTrue
        }
        if hasBegun { try add(bounds.elements[0], in: arena) }
        if bounds.elements[2].isTrue { hasBegun = false }
    }

    mutating func add(_ value: Value, in arena: Arena) throws(EvaluationError) {
        guard !value.isMissing else { return }
        try function.check(value)
        count += 1
        switch function {
        case .accCount: break
        case _ where total.isUndefined: total = value
        case .accMin: if Operators.order(value, total) < 0 { total = value }
        case .accMax: if Operators.order(value, total) > 0 { total = value }
        default: total = try Operators.add(total, value, arena)
        }
    }

    func stored(in arena: Arena) throws(EvaluationError) -> Value {
        guard count > 0 || hasBegun else { return .undefined }
        let list = try arena.allocate(Value.self, count: 3)
        list[0] = total
        list[1] = .integer(count)
        list[2] = .boolean(hasBegun)
        return .array(UnsafeBufferPointer(list))
    }

    func result(in arena: Arena) throws(EvaluationError) -> Value {
        switch function {
        case .accCount: .integer(count)
        case .accSum where count == 0: .integer(0)
        case .accAvg where count > 0: try Operators.divide(total, .integer(count), arena)
        default: total
        }
    }
}
