/// What a history can violate. The raw values are stable: the list of known failures refers to them.
enum Check: String, CaseIterable {
    // The history itself.
    case noProgress = "no-progress"
    case notRepeatable = "not-repeatable"
    /// An assertion failed, or the process trapped.
    case crash
    case endlessLoop = "endless-loop"
    /// The simulation's own rules or data were not accepted.
    case setup
    case protocolError = "protocol-error"

    // Messages and sessions.
    case messageLost = "message-lost"
    case messageDuplicated = "message-duplicated"
    case sessionLost = "session-lost"
    case retainedMissing = "retained-missing"
    case retainedWrong = "retained-wrong"

    // Rows and the rules' state.
    case rowLost = "row-lost"
    case rowMisdirected = "row-misdirected"
    case rowOrder = "row-order"
    case rowTwoIDs = "row-two-ids"
    case inputLost = "input-lost"
    case inputCountedTwice = "input-counted-twice"
    case resultTwoIDs = "result-two-ids"
}

struct Violation: Error, CustomStringConvertible {
    let check: Check
    /// Simulated milliseconds.
    let time: Int64
    let detail: String

    var description: String { "[\(check.rawValue)] after \(time) ms: \(detail)" }
}
