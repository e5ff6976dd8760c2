import Buffers

/// What a change of the rules does to an action's queued rows.
package struct BacklogChange: Sendable, Equatable, CustomStringConvertible {
    package enum Effect: String, Sendable {
        /// They are sent as the action is configured from then on.
        case changed
        case disabled
        /// They become dead letters.
        case removed
        /// Those of a removed or disabled action are sent again.
        case resumed
    }

    package let action: String
    package let effect: Effect
    package let rows: Int
    /// The action's new id, if it gets one.
    package let target: String?

    package var description: String {
        let isOne = rows == 1
        let sent = isOne ? "is sent" : "are sent"
        let fate =
            switch effect {
            case .changed: "\(sent) with the action's new configuration" + (target.map { ", as \($0)" } ?? "")
            case .disabled: "\(isOne ? "stays" : "stay") queued while the action is disabled"
            case .removed:
                "\(isOne ? "becomes a dead letter" : "become dead letters") with the cause \(DeadLetter.removedCause), because no action replaces it"
            case .resumed: "\(sent) again" + (target.map { ", by \($0)" } ?? "")
            }
        return ShortForm.naming("\(action): \(rows.counting("queued row")) \(fate)")
    }
}
