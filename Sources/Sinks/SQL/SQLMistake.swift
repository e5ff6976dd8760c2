import ConfigSchema

/// What is wrong at a place of a statement's template.
struct SQLMistake: Error {
    let message: String
    let hint: String
    /// Bytes of the template.
    let span: Range<Int>

    /// The problems of the statement in `node`.
    /// - Parameter check: returns a warning, or throws an error.
    static func problems(in node: YAMLNode?, check: () throws(SQLMistake) -> SQLMistake?) -> [ConfigProblem] {
        guard let node else { return [] }
        do { return try check().map { [$0.problem(in: node, .warning)] } ?? [] } catch {
            return [error.problem(in: node, .error)]
        }
    }

    /// The warning about an INSERT of the server's time at `span`. With the delivery id or the message's id, a key can recognize
    /// the row whatever its time is.
    static func timeOfWriting(at span: Range<Int>?, of template: String, parameters: [String], hint: String)
        -> SQLMistake?
    {
        guard let span, !parameters.contains(where: { $0.contains("delivery_id") || $0 == "${id}" }) else { return nil }
        let written = String(decoding: Array(template.utf8)[span], as: UTF8.self)
        return SQLMistake(
            message: "\(written) is the time of writing: a queued row gets a late time, and a row that is sent again "
                + "after a crash gets another, so a key with it does not prevent a duplicate", hint: hint, span: span)
    }

    private func problem(in node: YAMLNode, _ severity: ConfigProblem.Severity) -> ConfigProblem {
        let place = node.place(of: span)
        return ConfigProblem(
            .badValue, message, severity: severity, hint: hint, in: node.source, at: place.start, length: place.length)
    }
}
