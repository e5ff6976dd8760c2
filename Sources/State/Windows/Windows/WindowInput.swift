import RuleEngine

internal import Buffers

/// The values of a window's input, in the operator's arena.
struct WindowInput {
    static let maxAhead: Int64 = 3_600_000

    /// One for each aggregate.
    let arguments: UnsafeMutableBufferPointer<Value>
    private var rest: StoredReader

    @inline(__always)
    init(_ values: Bytes, _ shape: WindowShape, in arena: Arena) throws(EvaluationError) {
        arguments = try arena.allocate(Value.self, count: shape.aggregates.count)
        rest = StoredReader(values)
        for index in arguments.indices {
            let value = try ValueCodec.read(&rest, in: arena)
            if shape.isOfElements, !value.isMissing { try shape.aggregates[index].function.check(value) }
            let isBig = value.kind == .bigInteger && shape.aggregates[index].function.takesOnlyNumbers
            arguments[index] = isBig ? .float(try Operators.double("aggregate", value)) : value
        }
    }

    /// The size of the encoded values after the arguments.
    var restCount: Int { rest.rest.count }

    /// - Precondition: the window has `window.time`.
    func eventTime(in context: OperatorContext) throws(EvaluationError) -> Int64 {
        let now = context.clock.now
        var reader = rest
        let written = try Operators.double("window.time", try ValueCodec.read(&reader, in: context.arena))
        guard written <= Double(now + Self.maxAhead) else {
            throw StateRejection.future.error("its time is more than an hour ahead; window.time takes milliseconds")
        }
        let time = Int64(max(0, written))
        context.clock.latestEvent = max(context.clock.latestEvent, time)
        return time
    }

    /// Whether a sliding window gives a row for it.
    func isTrigger(_ shape: WindowShape, in arena: Arena) throws(EvaluationError) -> Bool {
        guard shape.hasTrigger else { return true }
        var reader = rest
        if shape.hasTime { _ = ValueCodec.skip(&reader) }
        return try ValueCodec.read(&reader, in: arena).isTrue
    }

    static func late(_ time: Int64, now: Int64, advice: String) -> EvaluationError {
        let advice = time < now / 100 ? "window.time takes milliseconds, not seconds" : advice
        return StateRejection.late.error(
            "its time is \(now - time) ms in the past, and its window has closed; \(advice)")
    }
}
