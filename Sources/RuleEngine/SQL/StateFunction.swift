/// The functions that need a rule's state. Their names ignore case, and are part of the fingerprints of stored state.
@usableFromInline
package enum StateFunction: String, Sendable {
    enum Role {
        /// It is called in GROUP BY.
        case window
        /// It describes the window of a row.
        case property
        case aggregate
        /// It is evaluated for each message, from what the message's key remembers.
        case analytic
    }

    case tumblingWindow = "tumblingwindow"
    case hoppingWindow = "hoppingwindow"
    case slidingWindow = "slidingwindow"
    case sessionWindow = "sessionwindow"
    case countWindow = "countwindow"

    case windowStart = "window_start"
    case windowEnd = "window_end"
    case windowPartial = "window_partial"

    case count, sum, avg, min, max, stddev, median, percentile, collect
    case sampleStddev = "stddevs"
    case variance = "var"
    case sampleVariance = "vars"
    case firstValue = "first_value"
    case lastValue = "last_value"
    case countDistinct = "count_distinct"
    case percentileCont = "percentile_cont"
    case percentileDisc = "percentile_disc"

    case lag, latest
    case hadChanged = "had_changed"
    case changedCol = "changed_col"
    case accSum = "acc_sum"
    case accMax = "acc_max"
    case accMin = "acc_min"
    case accAvg = "acc_avg"
    case accCount = "acc_count"

    var role: Role {
        switch self {
        case .tumblingWindow, .hoppingWindow, .slidingWindow, .sessionWindow, .countWindow: .window
        case .windowStart, .windowEnd, .windowPartial: .property
        case .lag, .latest, .hadChanged, .changedCol, .accSum, .accMax, .accMin, .accAvg, .accCount: .analytic
        default: .aggregate
        }
    }

    var isWindow: Bool { role == .window }

    var isPercentile: Bool {
        switch self {
        case .median, .percentile, .percentileCont, .percentileDisc: true
        default: false
        }
    }

    package var takesOnlyNumbers: Bool {
        switch self {
        case .sum, .avg, .min, .max, .stddev, .sampleStddev, .variance, .sampleVariance: true
        case .accSum, .accMax, .accMin, .accAvg: true
        default: isPercentile
        }
    }

    /// Raises unless the function can take a value that is not missing.
    package func check(_ value: Value) throws(EvaluationError) {
        guard takesOnlyNumbers, value.kind != .integer, value.kind != .float else { return }
        guard value.kind == .bigInteger else {
            throw .badArgument(
                function: rawValue, reason: "takes numbers, not \(value.kind); float(x) converts a string")
        }
        _ = try Operators.double(rawValue, value)
    }
}

// Windows compares functions for each input. From another module, the synthesized operators would compare the raw values.
extension StateFunction {
    @inlinable package static func == (one: StateFunction, other: StateFunction) -> Bool {
        unsafeBitCast(one, to: UInt8.self) == unsafeBitCast(other, to: UInt8.self)
    }

    @inlinable package static func != (one: StateFunction, other: StateFunction) -> Bool { !(one == other) }
}
