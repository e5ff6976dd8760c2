package import ConfigSchema

/// Why nothing is imported.
package struct ImportFailure: Error {
    package let problem: ConfigProblem

    /// The source line is not shown, since EMQX's files hold literal secrets.
    package init(_ code: ProblemCode, _ message: String, hint: String?, at place: Place) {
        problem = ConfigProblem(
            code, message, hint: hint, in: place.source, at: place.source.position(ofByte: place.offset),
            showsSource: false)
    }

    package init(_ problem: ConfigProblem) {
        var problem = problem
        problem.showsSource = false
        self.problem = problem
    }

    /// A problem with a whole file.
    package init(_ code: ProblemCode, _ message: String, hint: String?, file: String) {
        self.init(code, message, hint: hint, at: Place(source: SourceFile(name: file, bytes: []), offset: 0))
    }
}

extension ProblemCode {
    package static let malformedInput = ProblemCode("IMP001")
    package static let inputLimit = ProblemCode("IMP002")
    package static let missingInput = ProblemCode("IMP003")
    package static let unwritableOutput = ProblemCode("IMP004")
}

/// A byte of an input file.
package struct Place: CustomStringConvertible {
    package let source: SourceFile
    package let offset: Int

    package init(source: SourceFile, offset: Int) {
        self.source = source
        self.offset = offset
    }

    package var description: String { "\(source.name):\(source.position(ofByte: offset))" }
}
