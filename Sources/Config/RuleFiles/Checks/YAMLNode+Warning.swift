import ConfigSchema

extension YAMLNode {
    /// - Parameter span: some bytes of the scalar; nil for the whole node.
    func warning(_ code: ProblemCode, _ message: String, hint: String, at span: Range<Int>? = nil) -> ConfigProblem {
        guard let span else { return problem(code, message, severity: .warning, hint: hint) }
        let (start, length) = place(of: span)
        return ConfigProblem(code, message, severity: .warning, hint: hint, in: source, at: start, length: length)
    }
}
