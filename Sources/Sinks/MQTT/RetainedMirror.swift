import Buffers
import MQTTCodec
import RowQueue

/// Follows the retained messages of topics that pass both ways, so that this node ends with the value that the other broker
/// has. Pure: times are monotonic milliseconds. [ADR-0048]
///
/// A row that is confirmed after a message of its topic has arrived, but was made before the rules ran for that message, has
/// crossed it: each side has the other's value. The broker has taken the row last, so the source gets the row as a correction.
struct RetainedMirror {
    private struct Topic {
        /// The hash of the payload that the source has last got, or that an action has sent since.
        var value: UInt64?
        /// This is the hash of the payload that the source has last got, whatever the actions have sent since.
        var received: UInt64?
        /// The rules had run for that payload by this time.
        var appliedAt = Int64.min
    }

    /// At so many it begins again, which only repeats messages.
    private static let maxTopics = 100_000
    /// Further corrections are left to the broker's copies.
    private static let maxCorrectionBytes = 32 << 20
    /// For so long after a SUBACK, a message may be the broker's copy of a retained one.
    private static let copyPeriod: Int64 = 10_000
    /// A row's time comes from two clocks that count whole milliseconds, so it can seem later by this much.
    private static let timeError: Int64 = 1

    /// By the hash of the topic, like the next two.
    private var topics: [UInt64: Topic] = [:]
    /// The values as of the last SUBACK, of the topics that have had no message since.
    private var copies: [UInt64: UInt64] = [:]
    private var corrections: [UInt64: (packet: [UInt8], value: UInt64, confirmedAt: Int64)] = [:]
    /// These topics have messages in the inbox's next round, and in the round that the rules are working on.
    private var unapplied: (pending: Set<UInt64>, offered: Set<UInt64>) = ([], [])
    private var copiesEnd = Int64.min
    private var correctionBytes = 0

    var hasCorrections: Bool { !corrections.isEmpty }

    /// The broker is about to send its retained messages.
    mutating func expectCopies(now: Int64) {
        copies = topics.compactMapValues(\.value)
        copiesEnd = now + Self.copyPeriod
    }

    /// The source may not have stored what it has got, or the broker may have lost it.
    mutating func forgetValues() {
        topics = topics.mapValues { Topic(appliedAt: $0.appliedAt) }
        copies = [:]
    }

    /// Whether it is the broker's copy of a value that the source has. One that expires may have been renewed.
    mutating func isCopy(_ message: PublishView, now: Int64) -> Bool {
        guard let value = copies.removeValue(forKey: stableHash(message.topic)) else { return false }
        return value == stableHash(message.payload) && now < copiesEnd && message.messageExpiryInterval == nil
    }

    mutating func noteReceived(topic: Bytes, payload: Bytes) {
        let (key, value) = (stableHash(topic), stableHash(payload))
        removeCorrection(key)
        set(key, Topic(value: value, received: value))
        unapplied.pending.insert(key)
    }

    /// The inbox has offered the messages and corrections so far to the rules.
    mutating func noteOffered() { unapplied = ([], unapplied.pending) }

    /// The rules have run for the messages that were offered.
    mutating func noteApplied(now: Int64) {
        for key in exchange(&unapplied.offered, with: []) { topics[key]?.appliedAt = now }
    }

    /// - Parameter packet: the row as a PUBLISH.
    mutating func noteConfirmed(topic: Bytes, payload: Bytes, madeAt: Int64, now: Int64, packet: () -> [UInt8]) {
        let (key, value) = (stableHash(topic), stableHash(payload))
        var known = topics[key] ?? Topic()
        removeCorrection(key)
        let mayHaveCrossed =
            unapplied.pending.contains(key) || unapplied.offered.contains(key)
            || known.appliedAt >= madeAt - Self.timeError
        if mayHaveCrossed, known.received != value {
            guard correctionBytes < Self.maxCorrectionBytes else { return }
            let correction = packet()
            corrections[key] = (correction, value, now)
            correctionBytes += correction.count
        }
        // A deletion has no copy.
        known.value = payload.isEmpty ? nil : value
        set(key, known)
    }

    /// - Parameter sentUntil: all earlier rows have been sent, so that none of them replaces a correction.
    mutating func takeCorrections(sentUntil: Int64) -> [[UInt8]] {
        corrections.filter { $0.value.confirmedAt < sentUntil }.map { key, correction in
            removeCorrection(key)
            topics[key]?.received = correction.value
            unapplied.pending.insert(key)
            return correction.packet
        }
    }

    private mutating func removeCorrection(_ key: UInt64) {
        correctionBytes -= corrections.removeValue(forKey: key)?.packet.count ?? 0
    }

    private mutating func set(_ key: UInt64, _ topic: Topic) {
        if topics.count >= Self.maxTopics { topics = [:] }
        topics[key] = topic
    }
}
