/// The number of a kind of problem, stable over versions. What begins with `SQL` is the rule engine's and passes through.
package struct ProblemCode: Sendable, Hashable, CustomStringConvertible {
    package let text: String

    package init(_ text: String) { self.text = text }

    package var description: String { text }

    /// The text is not YAML.
    package static let syntax = ProblemCode("YAML001")
    /// A key stands twice in one mapping.
    package static let duplicateKey = ProblemCode("YAML002")
    /// A tab indents a line.
    package static let tab = ProblemCode("YAML003")
    /// An alias names nothing, or aliases expand to too much.
    package static let alias = ProblemCode("YAML004")
    /// A mapping stands where a text is wanted, and the like.
    package static let wrongType = ProblemCode("YAML005")
    /// Bytes that are not text, or characters YAML does not allow.
    package static let encoding = ProblemCode("YAML006")
    /// The text is larger or deeper than what is read.
    package static let limit = ProblemCode("YAML007")
    /// A tag that means nothing here.
    package static let tag = ProblemCode("YAML008")
    /// More problems than a report lists.
    package static let tooManyProblems = ProblemCode("YAML009")
    /// An SQL comment in a value whose lines YAML joins.
    package static let foldedComment = ProblemCode("YAML010")

    /// A file in a rule folder that is not read.
    package static let skippedFile = ProblemCode("FILE001")
    /// No rule file where one is needed.
    package static let noRuleFiles = ProblemCode("FILE002")
    /// A table's file or rows cannot be read.
    package static let badTable = ProblemCode("FILE003")
    /// A schema cannot be read or compiled.
    package static let badSchema = ProblemCode("FILE004")

    /// A required key is missing.
    package static let missingKey = ProblemCode("KEY001")
    /// A key that means nothing here.
    package static let unknownKey = ProblemCode("KEY002")
    /// A value that is not what the key takes.
    package static let badValue = ProblemCode("KEY003")
    /// A value outside the range.
    package static let outOfRange = ProblemCode("KEY004")
    /// Two keys that exclude each other, or a name that is taken.
    package static let conflict = ProblemCode("KEY005")
    /// A key whose feature does not exist yet.
    package static let notSupported = ProblemCode("KEY006")
    /// A key that is read and has no effect.
    package static let noEffect = ProblemCode("KEY007")

    /// `${env:…}` or `${var:…}` that is not set and has no fallback.
    package static let notSet = ProblemCode("ENV001")
    /// `${file:…}` that cannot be read.
    package static let unreadableFile = ProblemCode("ENV002")
    /// `${…:…}` that looks like a misspelt load-time reference.
    package static let oddReference = ProblemCode("ENV003")
    /// `${secret:…}` that is not set and has no fallback.
    package static let secretNotSet = ProblemCode("ENV004")

    /// A connector or an action that is not defined.
    package static let unknownReference = ProblemCode("REF001")
    /// A definition nothing uses.
    package static let unusedDefinition = ProblemCode("REF002")
    /// Dead letters that come back to where they left.
    package static let referenceCycle = ProblemCode("REF003")

    /// Republished messages that come back to the rule.
    package static let republishCycle = ProblemCode("REF004")
    /// A member of a table's row that is not one of its columns.
    package static let unknownTableColumn = ProblemCode("REF005")

    /// State that is keyed by a client id which all devices share.
    package static let sharedKey = ProblemCode("STATE001")
    /// A window that misplaces or rejects the rows of another.
    package static let chainedWindows = ProblemCode("STATE002")
    /// A number as the default of `lag`.
    package static let lagDefault = ProblemCode("STATE003")
    /// `on_change` on a value that WHERE fixes.
    package static let fixedChange = ProblemCode("STATE004")
    /// A timer that messages about something else cancel.
    package static let cancelledTimer = ProblemCode("STATE005")
    /// State that is not kept for each of the devices that the rule names.
    package static let missingDeviceKey = ProblemCode("STATE006")

    /// `${…}` that the rule does not produce.
    package static let templateUnknownField = ProblemCode("TPL001")
    /// `${…}` in a flow mapping without quotes.
    package static let templateNeedsQuotes = ProblemCode("TPL002")
    /// A template that cannot be read.
    package static let templateSyntax = ProblemCode("TPL003")
    /// A template that should give JSON and cannot.
    package static let templateNotJSON = ProblemCode("TPL004")
    /// A text between quotes of a JSON template, where a quote in it ends the string.
    package static let templateNotEscaped = ProblemCode("TPL005")
    /// A protobuf field of bytes that version 1 writes as JSON.
    package static let bytesInJSON = ProblemCode("TPL006")

    /// A secret written out in a file.
    package static let literalSecret = ProblemCode("SEC001")
    /// A peer that is not verified.
    package static let unverifiedPeer = ProblemCode("SEC002")
    /// A listener for everybody, without a word that it is meant.
    package static let openListener = ProblemCode("SEC003")
    /// A client certificate that is not valid, or expires soon.
    package static let certificateDate = ProblemCode("SEC004")
    /// An access rule that trusts a name that no login verifies.
    package static let unverifiedName = ProblemCode("SEC005")
    package static let unusableSecret = ProblemCode("SEC006")

    /// Whether it is an error in a new file, and a warning in stored rules, which must still load.
    var refusesOnlyNewFiles: Bool { self == .literalSecret || self == .unusableSecret }

    /// A test that says nothing the runner can check.
    package static let badTest = ProblemCode("TEST001")
    /// A test whose result is another than expected.
    package static let failedTest = ProblemCode("TEST002")
}
