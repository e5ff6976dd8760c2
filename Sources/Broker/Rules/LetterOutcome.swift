/// What a replay has made of a rule's dead letter.
package enum LetterOutcome: Sendable {
    /// The dead letter can be removed once the rows are committed. The steps are for its message's trace.
    case replayed(steps: [UInt8])
    case stays(String)
}
