import Dispatcher
import RuleEngine

enum TimePrecision: String, CaseIterable, Sendable {
    case ns, us, ms, s

    var nanoseconds: Int {
        switch self {
        case .ns: 1
        case .us: 1000
        case .ms: 1_000_000
        case .s: 1_000_000_000
        }
    }
}

/// See ``NanosecondRenderer``.
struct RowTime {
    let message: MessageTime
    let nanosecond: Int

    /// Whether a row's `timestamp` is the event's column. That is the time of the evaluation, and stands for the message's.
    func isColumn(_ value: Value) -> Bool { value.kind == .integer && value.integer == message.timestampColumn }
}

/// The time of a point. Every line has one, so that a late or repeated write does not change it.
struct PointTime: BitwiseCopyable {
    private enum Source: BitwiseCopyable {
        /// The rule's output `timestamp` as in EMQX, or else the message's time.
        case implicit
        case constant(Int)
        case placeholder(LinePlaceholder, unit: Unit, isTimestamp: Bool)
    }

    /// How a number is read.
    private struct Unit: BitwiseCopyable {
        /// Of the columns that ignore `precision`.
        static var column: Unit { Unit(size: .ms, isFixed: true) }

        let size: TimePrecision
        var isFixed = false

        func failure(_ fault: String) -> EvaluationError {
            let remedy =
                isFixed
                ? "a column of this name is always in ms, so select the time under another name, end the line with "
                    + "its placeholder, and set precision" : "check precision"
            return LineProtocol.failure("read in \(size.rawValue), the timestamp \(fault); \(remedy)")
        }

        var outOfRange: EvaluationError { failure("is not within the years 1677 to 2262") }
    }

    /// They are in milliseconds, whatever `precision` says. EMQX knows that only of the first.
    private static let millisecondColumns = ["${timestamp}", "${publish_received_at}", "${message_received_at}"]

    /// The seconds of the years 2001 to 2099. Read in a finer unit, they are in the first weeks of 1970.
    private static let usualSeconds = 978_307_200..<4_102_444_800

    private let source: Source
    private let precision: TimePrecision

    init(_ text: WriteSyntax.Text?, _ precision: TimePrecision, _ storage: LineStorage) throws(WriteSyntax.Mistake) {
        self.precision = precision
        guard let text else {
            source = .implicit
            return
        }
        if text.pieces.count == 1, let written = text.pieces[0].placeholder {
            let placeholder = LinePlaceholder(written, storage)
            source = .placeholder(
                placeholder, unit: Self.millisecondColumns.contains(placeholder.name) ? .column : Unit(size: precision),
                isTimestamp: placeholder.name == "${timestamp}")
        } else if text.pieces.count == 1, let time = text.pieces[0].literal.flatMap({ Int($0) }) {
            do { source = .constant(try Self.nanoseconds(time, Unit(size: precision))) } catch {
                throw WriteSyntax.Mistake(error, at: text.span)
            }
        } else {
            throw WriteSyntax.Mistake(
                "a timestamp is one integer or one placeholder",
                hint:
                    "separate fields with commas, and put a string with a space in quotes; ${timestamp} suits any precision",
                at: text.span)
        }
    }

    /// Since 1970.
    func nanoseconds(_ reader: inout PlaceholderReader, _ row: RowTime) throws(EvaluationError) -> Int {
        switch source {
        case .constant(let time): return time
        case .implicit:
            let value = reader.column("timestamp")
            if value.isUndefined || value.kind == .null || row.isColumn(value) { break }
            do { return try nanoseconds(value, .column, reader.arena) } catch {
                throw reader.context.failure(error, in: "the rule's output \"timestamp\"")
            }
        case .placeholder(let placeholder, let unit, let isTimestamp):
            do throws(EvaluationError) {
                guard var value = try reader.value(of: placeholder, isTyped: true) else { break }
                if isTimestamp, row.isColumn(value) { value = .integer(Int(row.message.milliseconds)) }
                return try nanoseconds(value, unit, reader.arena)
            } catch { throw reader.context.failure(error, in: "\(placeholder.name) in write_syntax") }
        }
        return cut(try Self.nanoseconds(Int(row.message.milliseconds), .column, plus: row.nanosecond), of: .ms)
    }

    private func nanoseconds(_ value: Value, _ unit: Unit, _ arena: Arena) throws(EvaluationError) -> Int {
        guard let number = try FieldValue.number(value, in: arena) else {
            throw LineProtocol.failure("the timestamp is not a number; convert it in the rule")
        }
        if number.kind == .integer {
            try Self.checkSize(of: number.integer, unit)
            return cut(try Self.nanoseconds(number.integer, unit), of: unit.size)
        }
        guard number.kind == .float, let whole = Int(exactly: number.float.rounded(.down)) else {
            throw unit.outOfRange
        }
        try Self.checkSize(of: whole, unit)
        // A float of the time since 1970 holds no more than microseconds.
        let microseconds = ((number.float - Double(whole)) * Double(unit.size.nanoseconds / 1000)).rounded()
        return cut(try Self.nanoseconds(whole, unit, plus: 1000 * Int(microseconds)), of: unit.size)
    }

    /// Refuses a time of this century that is in a coarser unit.
    private static func checkSize(of time: Int, _ unit: Unit) throws(EvaluationError) {
        let second = TimePrecision.s.nanoseconds
        guard time < usualSeconds.upperBound * (second / unit.size.nanoseconds) / 1000 else { return }
        for other in TimePrecision.allCases
        where other.nanoseconds > unit.size.nanoseconds && usualSeconds.contains(time / (second / other.nanoseconds)) {
            throw unit.failure("is in early 1970, and looks like one in \(other.rawValue)")
        }
    }

    /// Milliseconds become whole seconds with the precision `s`, as in EMQX.
    private func cut(_ time: Int, of unit: TimePrecision) -> Int {
        precision == .s && unit == .ms ? time - time % precision.nanoseconds : time
    }

    private static func nanoseconds(_ time: Int, _ unit: Unit, plus fraction: Int = 0) throws(EvaluationError)
        -> Int
    {
        // InfluxDB's range ends just before Int64's. The margin leaves room for the fraction.
        guard time.magnitude < (Int.max - 2_000_000_000) / unit.size.nanoseconds else { throw unit.outOfRange }
        return time * unit.size.nanoseconds + fraction
    }
}
