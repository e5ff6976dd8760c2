/// The window of a GROUP BY. Times are milliseconds.
package enum WindowKind: Sendable {
    /// The distance between the ends of two aligned windows.
    package enum Hop: Sendable {
        case milliseconds(Int64)
        case weeks(Int64)
        case months(Int64)

        /// Without changes of the clock.
        package var maxLength: Int64 {
            switch self {
            case .milliseconds(let count): count
            case .weeks(let count): count * 7 * WindowKind.day
            case .months(let count): count * 31 * WindowKind.day
            }
        }
    }

    /// Tumbling and hopping windows.
    case aligned(hop: Hop, hops: Int64)
    case sliding(length: Int64, delay: Int64)
    case session(maxLength: Int64, timeout: Int64)
    case count(length: Int, interval: Int)

    package static let day: Int64 = 86_400_000
    private static let maxLength = 366 * day
    private static let maxHops: Int64 = 60
    private static let maxCount = 100_000

    /// Part of the fingerprint.
    var layout: String {
        switch self {
        case .aligned(.milliseconds(let hop), let hops): "\(hop * hops) \(hop)"
        case .aligned(.weeks(let hop), let hops): "weeks \(hop * hops) \(hop)"
        case .aligned(.months(let hop), let hops): "months \(hop * hops) \(hop)"
        case .sliding(let length, let delay): "sliding \(length) \(delay)"
        case .session(let maxLength, let timeout): "session \(maxLength) \(timeout)"
        case .count(let length, let interval): "count \(length) \(interval)"
        }
    }
}

extension WindowKind {
    private static let units: [String: Hop] = [
        "ms": .milliseconds(1), "ss": .milliseconds(1000), "mi": .milliseconds(60_000), "hh": .milliseconds(3_600_000),
        "dd": .milliseconds(day), "ww": .weeks(1), "mo": .months(1),
    ]
    /// The spellings of other products.
    private static let synonyms = [
        "millisecond": "ms", "second": "ss", "minute": "mi", "hour": "hh", "day": "dd", "week": "ww", "wk": "ww",
        "month": "mo",
    ]

    /// - Parameter call: of a window function, with as many arguments as it takes.
    init(_ call: Expression) throws(SplitRefusal) {
        let arguments = call.operands
        guard call.stateFunction != .countWindow else {
            let counts = try Self.counts(arguments[...], upTo: Int64(Self.maxCount), hint: "write 1 to 100000 messages")
            guard let length = counts.first, let interval = counts.last, interval <= length else {
                throw Self.refusal(
                    call, "the interval is larger than the length", "the length comes first: countwindow(5, 1)")
            }
            self = .count(length: Int(length), interval: Int(interval))
            return
        }
        let unit = try Self.unit(arguments[0])
        let limit = if case .months = unit { Int64(12) } else { Self.maxLength / unit.maxLength }
        // A sliding window may lie wholly after its message.
        let onlyLooksAhead =
            call.stateFunction == .slidingWindow && arguments.count == 3 && arguments[1].integerLiteral == 0
        let written = try Self.counts(
            arguments.dropFirst(onlyLooksAhead ? 2 : 1), upTo: limit, hint: "write 1 millisecond to 366 days")
        let counts = onlyLooksAhead ? [0] + written : written
        let first = counts[0]
        let last = counts[counts.count - 1]
        if call.stateFunction == .tumblingWindow || call.stateFunction == .hoppingWindow {
            guard first % last == 0, first / last <= Self.maxHops else {
                throw Self.refusal(
                    call, "a window must span 1 to \(Self.maxHops) whole hops",
                    "the length comes first: hoppingwindow(mi, 5, 1) reports five minutes every minute")
            }
            let hop: Hop =
                switch unit {
                case .milliseconds(let size): .milliseconds(size * last)
                case .weeks: .weeks(last)
                case .months: .months(last)
                }
            self = .aligned(hop: hop, hops: first / last)
            return
        }
        if case .months = unit {
            throw Self.refusal(
                arguments[0], "this window needs a unit of fixed length", "write a number of days, with dd")
        }
        let size = unit.maxLength
        if call.stateFunction == .slidingWindow {
            self = .sliding(length: first * size, delay: counts.count > 1 ? last * size : 0)
        } else if first >= last {
            self = .session(maxLength: counts.count > 1 ? first * size : Self.maxLength, timeout: last * size)
        } else {
            throw Self.refusal(
                call, "the timeout is longer than the session may be",
                "the maximum length comes first: sessionwindow(mi, 60, 5)")
        }
    }

    private static func unit(_ argument: Expression) throws(SplitRefusal) -> Hop {
        var name = argument.reference.flatMap { $0.steps.isEmpty ? $0.name : nil } ?? ""
        if case .literal(.string(let bytes)) = argument.kind { name = String(decoding: bytes, as: UTF8.self) }
        guard let unit = units[synonyms[name.lowercased()] ?? name.lowercased()] else {
            throw refusal(
                argument, "this is not a valid window unit",
                "the units are ms, ss, mi (minutes), hh, dd, ww (weeks) and mo (months): tumblingwindow(mi, 1)")
        }
        return unit
    }

    private static func counts(_ arguments: ArraySlice<Expression>, upTo limit: Int64, hint: String)
        throws(SplitRefusal)
        -> [Int64]
    {
        try arguments.map { argument throws(SplitRefusal) in
            guard let count = argument.integerLiteral.map({ Int64($0) }), (1...limit).contains(count) else {
                throw refusal(argument, "a window's length must be a whole number of units", hint)
            }
            return count
        }
    }

    private static func refusal(_ place: Expression, _ message: String, _ hint: String) -> SplitRefusal {
        SplitRefusal(problems: [Diagnostic(.badWindow, place.span, message, hint: hint)])
    }
}
