/// The functions that only a ``StateOperator`` evaluates. Their names ignore case.
enum StateFunction: String, Sendable {
    case count, sum, avg, min, max, stddev
    case firstValue = "first_value"
    case lastValue = "last_value"
    case windowStart = "window_start"
    case windowEnd = "window_end"
    case windowPartial = "window_partial"
    case tumblingWindow = "tumblingwindow"
    case hoppingWindow = "hoppingwindow"
    case lag

    var isWindow: Bool { self == .tumblingWindow || self == .hoppingWindow }
    var takesOnlyNumbers: Bool { [.sum, .avg, .min, .max, .stddev].contains(self) }
}

extension Expression {
    var stateFunction: StateFunction? {
        if case .call(let name, _, _) = kind { StateFunction(rawValue: name) } else { nil }
    }
}

extension FunctionTable {
    static let window: [FunctionEntry] = [
        entry(
            .tumblingWindow, [unit, .init("length", .integer)], .undefined,
            "In GROUP BY: consecutive, non-overlapping windows. The unit is `ss`, `mi`, `hh` or `dd`.",
            "count(*) FROM \"t\" GROUP BY tumblingwindow(ss, 20)", "[2, 1]"),
        entry(
            .hoppingWindow, [unit, .init("length", .integer), .init("hop", .integer)], .undefined,
            "In GROUP BY: a window of that length ends after each hop. The length is 1 to 60 whole hops.",
            "count(*) FROM \"t\" GROUP BY hoppingwindow(ss, 40, 20)", "[2, 3, 1]"),
        entry(
            .count, [.init("x", .any, optional: true)], .integer,
            "The number of a window's values that are neither null nor undefined; `count(*)` counts its messages.",
            inMinute("count(payload.temp)"), "[3]"),
        entry(.sum, [number], .number, "The sum; an integer if all values are.", inMinute("sum(payload.temp)"), "[66]"),
        entry(.avg, [number], .float, "The arithmetic mean.", inMinute("avg(payload.temp)"), "[22.0]"),
        entry(.min, [number], .number, "The minimum.", inMinute("min(payload.temp)"), "[20]"),
        entry(.max, [number], .number, "The maximum.", inMinute("max(payload.temp)"), "[25]"),
        entry(
            .stddev, [number], .float, "The population standard deviation.",
            inMinute("round(stddev(payload.temp), 2)"), "[2.16]"),
        entry(
            .firstValue, [.init("x", .any)], .any, "The earliest value, by time and then by arrival.",
            inMinute("first_value(payload.temp)"), "[20]"),
        entry(
            .lastValue, [.init("x", .any)], .any, "The latest value, by time and then by arrival.",
            inMinute("last_value(payload.temp)"), "[21]"),
        entry(
            .windowStart, [], .integer, "The window's first millisecond since 1970.", inMinute("window_start()"),
            "[1767225600000]"),
        entry(
            .windowEnd, [], .integer, "The millisecond after the window's last.", inMinute("window_end()"),
            "[1767225660000]"),
        entry(
            .windowPartial, [], .boolean, "Whether the rule has started or ended within the window.",
            inMinute("window_partial()"), "[false]"),
        entry(
            .lag,
            [.init("x", .any), .init("offset", .integer, optional: true), .init("default", .any, optional: true)],
            .any,
            "The value that `x` had 1 to 16 messages earlier, or the default if there was no such message. "
                + "`OVER (PARTITION BY key)` after the call counts each key's messages separately.",
            "lag(payload.temp, 1, 0) OVER (PARTITION BY clientid) FROM \"t\"", "[0, 20, 25]"),
    ]

    private static var unit: FunctionEntry.Parameter { .init("unit", .any) }
    private static var number: FunctionEntry.Parameter { .init("x", .number) }

    private static func inMinute(_ field: String) -> String { "\(field) FROM \"t\" GROUP BY tumblingwindow(mi, 1)" }

    private static func entry(
        _ function: StateFunction, _ parameters: [FunctionEntry.Parameter], _ returns: FunctionEntry.Kind,
        _ doc: String,
        _ statement: String, _ values: String
    ) -> FunctionEntry {
        FunctionEntry(
            function.rawValue, .window, parameters, returns: returns, pure: false, doc: doc,
            examples: [.init("SELECT " + statement, values)],
            body: { arguments, _ throws(EvaluationError) in
                throw .unknownFunction(function.rawValue, arity: arguments.count)
            })
    }
}
