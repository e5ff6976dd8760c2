internal import Buffers

/// A statement of the rule language, for programs that use the engine alone: without broker, rule files and actions.
///
///     let hot = try RuleStatement("SELECT payload.temp, clientid FROM \"t/#\" WHERE temp > 30", version: .v2)
///     try hot.rows(topic: "t/1", payload: #"{"temp": 31}"#, columns: ["clientid": "c1"])  // [#"{"temp":31,"clientid":"c1"}"#]
///
/// Immutable; may be used by several threads at once.
public struct RuleStatement: Sendable {
    /// What is wrong with a statement, with the place in it, or why an evaluation ended.
    public struct Problem: Error, Equatable, CustomStringConvertible {
        public let description: String
    }

    private let rule: CompiledRule
    /// What is legal and hardly meant, as text for people.
    public let warnings: [String]

    /// - Parameter version: what the statement means: ``RuleVersion/v2`` for SQL's meaning, or else EMQX's.
    /// - Throws: all errors of the statement, each with its line, a caret and a hint.
    public init(_ sql: String, version: RuleVersion = .v1) throws(Problem) {
        let (rule, diagnostics) = CompiledRule.compile(sql: sql, id: "statement", options: .init(version: version))
        guard let rule else {
            let errors = diagnostics.filter { $0.severity == .error }
            throw Problem(description: errors.map { $0.rendered(in: sql) }.joined())
        }
        guard rule.selectsRows else {
            throw Problem(description: "windows and analytic functions such as lag need a broker to keep their state")
        }
        self.rule = rule
        warnings = diagnostics.map { $0.rendered(in: sql) }
    }

    /// Evaluates the statement for a message. FROM is not looked at: the caller has chosen the message.
    ///
    /// - Parameter columns: of the event besides `topic`, `payload`, `qos` and `timestamp`, as text.
    /// - Returns: the rows as JSON; empty when WHERE is false.
    public func rows(
        topic: String, payload: String, qos: Int = 0, columns: [String: String] = [:]
    ) throws(Problem) -> [String] {
        let context = EvaluationContext(node: "")
        context.nowNanoseconds = WallClock.nanoseconds
        let event = DictionaryEvent(
            [
                ("topic", .string(Array(topic.utf8))), ("payload", .string(Array(payload.utf8))),
                ("qos", .integer(qos)),
                ("timestamp", .integer(Int(context.nowNanoseconds / 1_000_000))),
            ] + columns.map { ($0.key, .string(Array($0.value.utf8))) })
        let rows = RowList()
        switch rule.evaluate(event, in: context, rows: rows) {
        case .noResult: return []
        case .failed(let error): throw Problem(description: "\(error)")
        case .passed(let count):
            var texts: [String] = []
            for index in 0..<count {
                let output = OutputBuffer(capacity: 256)
                do throws(EvaluationError) {
                    try JSON.append(
                        rows[index], to: output, undefinedAs: rule.options.version.undefinedAs,
                        limit: EvaluationLimits.maxRowBytes)
                } catch {
                    throw Problem(description: "\(error)")
                }
                texts.append(String(decoding: output.bytes, as: UTF8.self))
            }
            return texts
        }
    }
}
