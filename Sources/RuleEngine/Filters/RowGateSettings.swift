internal import Buffers

/// What holds rows back between a rule and its actions. Differs from EMQX, which has nothing of the kind.
package struct RowGateSettings: Sendable, Equatable {
    /// About the memory that a ``RowGate`` takes for one key of a filter.
    package static let bytesPerKey = 64

    /// How far a number has to be from the one that last passed to count as a change.
    package struct Deadband: Sendable, Equatable {
        package let amount: Double
        /// Whether the amount is a percentage of the number that last passed.
        package let isRelative: Bool

        package init(_ amount: Double, isRelative: Bool) {
            self.amount = amount
            self.isRelative = isRelative
        }

        package var text: String { (Int(exactly: amount).map { "\($0)" } ?? "\(amount)") + (isRelative ? "%" : "") }

        /// - Parameter value: not missing.
        package func isExceeded(by value: Value, from last: Value) -> Bool {
            guard amount > 0, value.isNumber, last.isNumber, let new = try? Operators.double("", value),
                let old = try? Operators.double("", last)
            else { return last.isMissing || Operators.order(value, last) != 0 }
            // In binary, 20.6 - 20.1 is slightly more than 0.5.
            return abs(new - old) > (isRelative ? abs(old) * amount / 100 : amount) + 4 * max(abs(new), abs(old)).ulp
        }
    }

    /// A row passes when one of the fields differs from what last passed under its key.
    package struct OnChange: Sendable, Equatable {
        /// Members of the row, also `a.b`.
        package var fields: [String]
        /// A template over the row; nil for the event's topic, or the client where an event has no topic.
        package var key: String?
        /// None, or one for each field. Only a rule's stored state has room for the values that they need.
        package var deadbands: [Deadband] = []
        package var maximumKeys = Int.max

        package init(fields: [String], key: String? = nil) {
            self.fields = fields
            self.key = key
        }
    }

    /// After a row has passed, others of its key do not for a while.
    package struct Suppress: Sendable, Equatable {
        /// A template over the row; nil as for ``OnChange``.
        package var key: String?
        /// Nanoseconds.
        package var window: Int64
        package var maximumKeys = Int.max

        package init(key: String? = nil, window: Int64) {
            self.key = key
            self.window = window
        }
    }

    /// So many rows of a key in a time: up to `count` at once, and on from there as evenly as they come.
    package struct Throttle: Sendable, Equatable {
        /// A template over the row; nil as for ``OnChange``.
        package var key: String?
        package var count: Int
        /// Nanoseconds.
        package var per: Int64
        package var maximumKeys = Int.max

        package init(key: String? = nil, count: Int, per: Int64) {
            self.key = key
            self.count = count
            self.per = per
        }

        /// A key's state is the time at which its next row would be due if they came evenly. It may run ahead of the clock
        /// by one burst. (The generic cell rate algorithm.)
        /// - Returns: the state after one more row; nil if the row does not pass.
        package func nextDue(after known: Int64?, now: Int64) -> Int64? {
            let count = Int64(max(1, count))
            let interval = max(1, per / count)
            let due = max(now, known ?? now)
            return due - now <= interval &* (count - 1) ? due.saturatingSum(interval) : nil
        }
    }

    /// The fraction of matches whose rows go on, 0 to 1.
    package var sample = 1.0
    package var onChange: OnChange?
    package var suppress: Suppress?
    package var throttle: Throttle?
    package var version = RuleVersion.unversioned

    package init() {}

    /// Whether every row passes.
    package var isOpen: Bool { sample >= 1 && onChange == nil && suppress == nil && throttle == nil }

    /// Whether `sample` takes a match. Draws one number unless it takes all.
    package func takesSample(_ random: inout RandomSource) -> Bool {
        sample >= 1 || random.next() >> 11 < UInt64(max(0, sample) * 0x1p53)
    }
}

extension Int64 {
    /// - Parameter span: not negative.
    func saturatingSum(_ span: Int64) -> Int64 { self > .max - span ? .max : self + span }
}

extension RowGateSettings {
    /// For people, one line for each option: `suppress: 5m for each ${clientid}`.
    package var lines: [String] { lines(defaultKey: "topic or client") }

    /// - Parameter defaultKey: the words for the key of a filter that has none.
    package func lines(defaultKey: String) -> [String] {
        var lines: [String] = []
        func add(_ option: String, _ what: String, _ key: String?) {
            lines.append("\(option): \(what), for each \(key ?? defaultKey)")
        }
        if sample < 1 { lines.append("sample: \(sample) of the matches") }
        if let onChange {
            let bands = zip(onChange.fields, onChange.deadbands).map { "\($0) by more than \($1.text)" }
            add("on_change", (bands.isEmpty ? onChange.fields : bands).joined(separator: ", "), onChange.key)
        }
        if let suppress { add("suppress", Self.text(suppress.window), suppress.key) }
        if let throttle {
            add("throttle", "\(throttle.count) in \(Self.text(throttle.per))", throttle.key)
        }
        return lines
    }

    package static func text(_ nanoseconds: Int64) -> String {
        guard nanoseconds > 0 else { return "0s" }
        for (unit, length) in [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)] as [(String, Int64)]
        where nanoseconds % (length * 1_000_000) == 0 {
            return "\(nanoseconds / (length * 1_000_000))\(unit)"
        }
        return "\(nanoseconds / 1_000_000)ms"
    }
}

/// What became of a row at the gate.
package enum GateVerdict: String, Sendable, CaseIterable {
    case passes
    /// Left out by `sample`, with all rows of its match.
    case sampled
    /// Held back by `on_change`.
    case unchanged
    /// Held back by `suppress`.
    case suppressed
    /// Held back by `throttle`.
    case throttled

    /// The rule's option that holds such a row back.
    package var option: String {
        switch self {
        case .passes: ""
        case .sampled: "sample"
        case .unchanged: "on_change"
        case .suppressed: "suppress"
        case .throttled: "throttle"
        }
    }
}
