/// Names a stream: a queue of the store with the rows that were written for one version of an action.
///
///     w <scope, hexadecimal> . <rank> NUL <action's id>
///     r <definition, 16 hexadecimal digits> NUL <action's id>      (the shared log of version 0.2)
package struct StreamName: Hashable, Sendable {
    /// The queue's key in the local log, and the cluster's id in the shared one. In a released name, the definition's hash.
    let scope: UInt64
    /// A writer moves to higher ranks only, which ``StreamScanner`` relies on. 0 in a released name.
    let rank: UInt64
    let action: String

    init(scope: UInt64, rank: UInt64, action: String) {
        self.scope = scope
        self.rank = rank
        self.action = action
    }

    var isReleased: Bool { rank == 0 }

    var bytes: [UInt8] {
        let hex = String(scope, radix: 16)
        let head = isReleased ? "r" + String(repeating: "0", count: 16 - hex.count) + hex : "w\(hex).\(rank)"
        return Array("\(head)\0\(action)".utf8)
    }

    init?(_ bytes: ArraySlice<UInt8>) {
        guard let end = bytes.firstIndex(of: 0) else { return nil }
        let numbers = String(decoding: bytes[..<end].dropFirst(), as: UTF8.self).split(separator: ".")
        action = String(decoding: bytes[end...].dropFirst(), as: UTF8.self)
        scope = numbers.first.flatMap { UInt64($0, radix: 16) } ?? 0
        if bytes.first == UInt8(ascii: "r") {
            rank = 0
        } else if bytes.first == UInt8(ascii: "w"), numbers.count == 2, let number = UInt64(numbers[1]) {
            rank = number
        } else {
            return nil
        }
    }
}

/// The queues of a log that are not streams.
package enum ReservedQueue {
    static let deadLetters = [UInt8(ascii: "d")]
    /// Followed by a rule's id, it names the queue of that rule's dead letters.
    static let ruleLettersPrefix = UInt8(ascii: "e")
    /// See ``ControlRecord``. It is valid in its own log only.
    package static let control = [UInt8(ascii: "m")]
    /// Version 0.2 appended an entry whenever it changed a ``ReleasedKey/pause``.
    static let pauseSignal = [UInt8(ascii: "s")]

    static func letters(ofRule id: String) -> [UInt8] { [ruleLettersPrefix] + id.utf8 }
}

/// The prefixes of the table's keys with which versions up to 0.2 noted that an action is paused or missing.
enum ReleasedKey {
    static let pause = Array("paused:".utf8)
    /// Marks a pause that the shared catalog has taken over.
    static let followedPause = Array("followed:".utf8)
    static let missing = Array("missing:".utf8)
}
