import RuleEngine

/// An aggregate's running result over the numbers of one hop. It is stored as its bytes, so a layout never changes.
private protocol Accumulator: BitwiseCopyable {
    init()
    mutating func add(_ value: Value, for function: StateFunction)
    mutating func merge(_ other: Self, for function: StateFunction)
    func result(for function: StateFunction, in arena: Arena) throws(EvaluationError) -> Value
}

private struct Count: Accumulator {
    var count = 0

    mutating func add(_ value: Value, for function: StateFunction) { count += 1 }
    mutating func merge(_ other: Self, for function: StateFunction) { count += other.count }
    func result(for function: StateFunction, in arena: Arena) -> Value { .integer(count) }
}

/// Integers are summed exactly, apart from the floats.
private struct Sum: Accumulator {
    var count = 0
    var floatCount = 0
    var floats = 0.0
    var low: UInt64 = 0
    var high: Int64 = 0

    var integers: Int128 {
        get { Int128(_low: low, _high: high) }
        set { (low, high) = (newValue._low, newValue._high) }
    }

    mutating func add(_ value: Value, for function: StateFunction) {
        count += 1
        guard value.kind != .integer else { return integers &+= Int128(value.integer) }
        floatCount += 1
        floats += value.float
    }

    mutating func merge(_ other: Self, for function: StateFunction) {
        count += other.count
        floatCount += other.floatCount
        floats += other.floats
        integers &+= other.integers
    }

    func result(for function: StateFunction, in arena: Arena) throws(EvaluationError) -> Value {
        guard count > 0 else { return .undefined }
        guard function == .sum, floatCount == 0 else {
            let total = Double(integers) + floats
            return try Operators.finite(function.rawValue, function == .avg ? total / Double(count) : total)
        }
        if let small = Int(exactly: integers) { return .integer(small) }
        return try StoredValue(integer: "\(integers)").value(in: arena)
    }
}

private struct Extreme: Accumulator {
    /// A ``Value/Kind``: undefined, integer or float.
    var kind: UInt64 = 0
    var bits: UInt64 = 0

    var value: Value { Value(kind: Value.Kind(rawValue: UInt8(truncatingIfNeeded: kind)) ?? .undefined, bits: bits) }

    mutating func add(_ value: Value, for function: StateFunction) {
        guard kind == 0 || Operators.order(value, self.value).signum() == (function == .min ? -1 : 1) else { return }
        kind = UInt64(value.kind.rawValue)
        bits = value.bits
    }

    mutating func merge(_ other: Self, for function: StateFunction) {
        if other.kind != 0 { add(other.value, for: function) }
    }
    func result(for function: StateFunction, in arena: Arena) -> Value { value }
}

/// Welford's method, which keeps its precision for values that are large and close together.
private struct Deviation: Accumulator {
    var count = 0.0
    var mean = 0.0
    var squares = 0.0

    mutating func add(_ value: Value, for function: StateFunction) {
        merge(Deviation(count: 1, mean: value.kind == .integer ? Double(value.integer) : value.float), for: function)
    }

    mutating func merge(_ other: Self, for function: StateFunction) {
        guard count > 0 else { return self = other }
        let total = count + other.count
        let difference = other.mean - mean
        squares += other.squares + difference * difference * count * other.count / total
        mean += difference * other.count / total
        count = total
    }

    func result(for function: StateFunction, in arena: Arena) throws(EvaluationError) -> Value {
        let divisor = function == .sampleStddev || function == .sampleVariance ? count - 1 : count
        guard divisor > 0 else { return .undefined }
        let isRoot = function == .stddev || function == .sampleStddev
        return try Operators.finite(function.rawValue, isRoot ? (squares / divisor).squareRoot() : squares / divisor)
    }
}

/// An aggregate of fixed size, at its place in a hop's bytes. All zero bytes are its empty state.
struct FixedAggregate {
    let function: StateFunction
    let offset: Int
    let size: Int
    private let type: any Accumulator.Type

    /// Nil for a function that keeps values.
    init?(_ function: StateFunction, offset: Int) {
        switch function {
        case .count: type = Count.self
        case .sum, .avg: type = Sum.self
        case .min, .max: type = Extreme.self
        case .stddev, .sampleStddev, .variance, .sampleVariance: type = Deviation.self
        default: return nil
        }
        self.function = function
        self.offset = offset
        size = type.size
    }

    /// - Parameter value: an integer or a float, unless it is counted.
    @inline(__always)
    func add(_ value: Value, to hop: UnsafeMutableRawPointer) { type.add(value, for: function, at: hop + offset) }

    func result(of hops: [UnsafeRawPointer], in arena: Arena) throws(EvaluationError) -> Value {
        try type.result(for: function, of: hops, offset: offset, in: arena)
    }
}

extension Accumulator {
    fileprivate static var size: Int { MemoryLayout<Self>.size }

    fileprivate static func add(_ value: Value, for function: StateFunction, at place: UnsafeMutableRawPointer) {
        var accumulator = place.loadUnaligned(as: Self.self)
        accumulator.add(value, for: function)
        place.storeBytes(of: accumulator, as: Self.self)
    }

    fileprivate static func result(
        for function: StateFunction, of hops: [UnsafeRawPointer], offset: Int, in arena: Arena
    ) throws(EvaluationError) -> Value {
        var total = Self()
        for hop in hops { total.merge(hop.loadUnaligned(fromByteOffset: offset, as: Self.self), for: function) }
        return try total.result(for: function, in: arena)
    }
}
