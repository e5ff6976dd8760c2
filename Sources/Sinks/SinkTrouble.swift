/// What a person should know of a sink whose other side may answer all the same.
package struct SinkTrouble: Sendable, Equatable {
    /// Records that are gone, by why.
    package struct Loss: Sendable, Equatable {
        package var queueFull = 0
        package var expired = 0
        package var refused = 0

        package init(queueFull: Int = 0, expired: Int = 0, refused: Int = 0) {
            self.queueFull = queueFull
            self.expired = expired
            self.refused = refused
        }

        package var total: Int { queueFull + expired + refused }

        static func += (sum: inout Loss, more: Loss) {
            sum = Loss(
                queueFull: sum.queueFull + more.queueFull, expired: sum.expired + more.expired,
                refused: sum.refused + more.refused)
        }

        static func - (all: Loss, known: Loss) -> Loss {
            Loss(
                queueFull: all.queueFull - known.queueFull, expired: all.expired - known.expired,
                refused: all.refused - known.refused)
        }
    }

    /// What has been lost since it began; nil when nothing is being lost.
    package var loss: Loss?
    /// What the other side said last; nil when nothing speaks against it.
    package var reason: String?
    /// Whether publishers wait for room, with `on_full: block`.
    package var holdsPublishers = false
    /// Whether refused and expired rows become dead letters.
    package var hasDeadLetters = false

    package init() {}

    /// Whether some of ``loss`` is gone for good.
    package var losesRows: Bool { loss.map { !hasDeadLetters || $0.queueFull > 0 } ?? false }

    /// A phrase for each kind of it.
    package var phrases: [String] { [lossPhrase, holdPhrase].compactMap { $0 } }

    package var lossPhrase: String? {
        guard let loss else { return nil }
        let parts = [
            (loss.queueFull, "since the buffer is full"), (loss.expired, "older than max_age"),
            (loss.refused, "refused for good"),
        ]
        let sum = parts.filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
        let hint = hasDeadLetters && loss.total > loss.queueFull ? "; see the dead letters: sluice ctl dlq list" : ""
        return "rows \(losesRows ? "are lost" : "failed"): \(sum)" + (reason.map { " (\($0))" } ?? "") + hint
    }

    package var holdPhrase: String? {
        guard holdsPublishers else { return nil }
        return "the buffer is full: publishers are not read from until there is room"
            + (reason.map { " (\($0))" } ?? "")
    }
}
