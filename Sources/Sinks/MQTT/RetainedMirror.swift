import Buffers
import MQTTCodec
import RowQueue

/// Follows the retained messages of topics that pass both ways, so that this node ends with the value that the other broker
/// has. Pure: times are monotonic milliseconds. [ADR-0048]
///
/// A row that is confirmed after a message of its topic has arrived, but was made before that, has crossed it: each side has
/// the other's value. The broker has taken the row last, so the source gets the row as a correction.
struct RetainedMirror {
    private struct Topic {
        /// The hash of the payload that the source has last got, or that an action has sent since.
        var value: UInt64?
        var receivedAt = Int64.min
    }

    /// At so many it begins again, which only repeats messages.
    private static let maxTopics = 100_000
    /// Further corrections are left to the broker's copies.
    private static let maxCorrectionBytes = 32 << 20
    /// For so long after a SUBACK, a message may be the broker's copy of a retained one.
    private static let copyPeriod: Int64 = 10_000

    /// By the hash of the topic, like the next two.
    private var topics: [UInt64: Topic] = [:]
    /// The values as of the last SUBACK, of the topics that have had no message since.
    private var copies: [UInt64: UInt64] = [:]
    private var corrections: [UInt64: (packet: [UInt8], confirmedAt: Int64)] = [:]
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
        for key in topics.keys { topics[key]?.value = nil }
        copies = [:]
    }

    /// Whether it is the broker's copy of a value that the source has. One that expires may have been renewed.
    mutating func isCopy(_ message: PublishView, now: Int64) -> Bool {
        guard let value = copies.removeValue(forKey: stableHash(message.topic)) else { return false }
        return value == stableHash(message.payload) && now < copiesEnd && message.messageExpiryInterval == nil
    }

    mutating func noteReceived(_ message: PublishView, now: Int64) {
        let key = stableHash(message.topic)
        removeCorrection(key)
        set(key, Topic(value: stableHash(message.payload), receivedAt: now))
    }

    /// - Parameter packet: the row as a PUBLISH.
    mutating func noteConfirmed(_ row: RowFrame, madeAt: Int64, now: Int64, packet: () -> [UInt8]) {
        let key = stableHash(row.target)
        let receivedAt = topics[key]?.receivedAt ?? .min
        removeCorrection(key)
        if receivedAt > madeAt {
            guard correctionBytes < Self.maxCorrectionBytes else { return }
            let correction = packet()
            corrections[key] = (correction, now)
            correctionBytes += correction.count
        }
        // A deletion has no copy.
        set(key, Topic(value: row.body.isEmpty ? nil : stableHash(row.body), receivedAt: receivedAt))
    }

    /// - Parameter sentUntil: all earlier rows have been sent, so that none of them replaces a correction.
    mutating func takeCorrections(sentUntil: Int64, now: Int64) -> [[UInt8]] {
        corrections.filter { $0.value.confirmedAt < sentUntil }.map { key, correction in
            removeCorrection(key)
            topics[key]?.receivedAt = now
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
