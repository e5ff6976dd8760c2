/// The bounds of one evaluation; each raises when it is reached.
///
/// They are those for an input of up to ``inputBytes``, and are multiplied by ``Arena/scale`` for a larger one. So rules take any
/// message that the broker accepts, and a small message cannot cost what a large one may.
package enum EvaluationLimits {
    package static let inputBytes = 1 << 20
    /// Function calls, elements of lists and ranges, and elements of FOREACH, all together.
    package static let steps = 100_000
    package static let rows = 10_000
    /// Text of all rows together, and of one text that a function or a template makes.
    package static let outputBytes = 8 << 20
    /// What all rows of a FOREACH without DO may repeat of their event.
    static let repeatedBytes = 64 << 20
    /// Intermediate values of all rules of one event.
    package static let memoryBytes = 64 << 20
    /// Processor time of the thread. It is looked at between steps, so that one step may exceed it.
    package static let nanoseconds = 50_000_000
    /// Between two looks at the clock. An ordinary evaluation takes fewer and never looks.
    static let stepsPerLook = 128
    /// What a call costs at least that may take long whatever its arguments are, in steps between looks.
    static let slowCall = 32

    /// Of any text and any queued row, however large the input. A WAL record and a frame between nodes hold this much.
    package static let maxRowBytes = 255 << 20
    /// Of intermediate values, however large the input.
    static let maxMemoryBytes = 2 << 30

    /// JSON writes a control character as six bytes, and a queued row holds a copy of the payload too.
    private static let rowBytesPerPayloadByte = 7

    /// The size of the largest queued row that has a message of that size once.
    package static func largestRow(ofMessage bytes: Int) -> Int { rowBytesPerPayloadByte * bytes + inputBytes }

    /// Rows of messages up to this size never exceed ``maxRowBytes``.
    package static let maxMessageBytes = (maxRowBytes / inputBytes - 1) / rowBytesPerPayloadByte * inputBytes
}
