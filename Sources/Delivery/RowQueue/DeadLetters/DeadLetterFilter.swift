import Buffers

/// Selects dead letters. An empty filter selects all.
package struct DeadLetterFilter: Sendable {
    package struct Owners: OptionSet, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        package static let actions = Owners(rawValue: 1)
        package static let rules = Owners(rawValue: 2)
    }

    package var owners: Owners = [.actions, .rules]
    /// The ids of actions, or ``DeadLetter/sink(ofRule:)``.
    package var sinks: Set<String>?
    /// A part of the cause, in any letter case.
    package var cause: String?
    /// The whole cause.
    package var exactCause: String?
    /// A number, a `webhook-id` or a message id.
    package var id: String?
    /// Milliseconds since 1970.
    package var since = Int64.min
    package var until = Int64.max
    /// False for only the node's own dead letters, and nil for both kinds.
    package var isReplicated: Bool?

    package init() {}

    func matches(sink: String, cause found: String, time: Int64) -> Bool {
        time >= since && time <= until && sinks?.contains(sink) != false && exactCause ?? found == found
            && cause.map { found.lowercased().hasSubstring($0.lowercased()) } != false
    }

    func matches(_ letter: DeadLetter) -> Bool {
        guard matches(sink: letter.sink, cause: letter.cause, time: letter.time) else { return false }
        guard let id = id?.lowercased() else { return true }
        return id == "\(letter.number)" || id == letter.deliveryID || id == letter.messageID?.lowercased()
    }
}
