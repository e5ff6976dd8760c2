import Buffers
import RowQueue

/// Emulates No Local at a broker that may have none: for each message that was sent, one equal message is not taken. Pure:
/// times are monotonic milliseconds. [ADR-0048]
///
/// A broker that accepts the bridge flag may still return the messages, and only its behaviour tells. So a ping follows the
/// confirmed messages. If its answer arrives while the broker has nothing in flight, those that are missing will not return.
/// An echo may still have been late, so an ``EchoStreak`` can revise that verdict.
struct OwnMessages {
    private struct Key: Hashable {
        let topic: UInt64
        let message: UInt64

        init(topic: Bytes, payload: Bytes) {
            self.topic = stableHash(topic)
            message = stableHash(payload, seed: self.topic)
        }
    }

    /// Without a check, a message is expected for one or two periods, since the broker may have dropped it.
    private static let period: Int64 = 30_000
    /// So many different messages end a period early.
    private static let maxCount = 100_000
    /// So many different messages that have returned prove that the broker has no No Local.
    private static let proof = 16
    /// A topic may also be silent because of an access rule, so this many returned messages outweigh it.
    private static let silenceWeight = 4
    /// A broker without No Local gets so long to return the messages that were sent before an interruption.
    private static let grace: Int64 = 2000
    private static let withholdTime: Int64 = 5000
    private static let maxWithheld = (count: 1000, bytes: 4 << 20)

    /// Whether the connection has announced a bridge.
    var isBridge = false

    /// The copies that are still to come. A check concerns `older`.
    private var older: [Key: Int] = [:]
    private var newer: [Key: Int] = [:]
    private var periodStart: Int64 = 0
    /// Messages of `older` may be missing for another reason than No Local.
    private var isInterrupted = false
    private var isChecking = false
    private var returned: Set<Key> = []
    private var silentTopics: Set<UInt64> = []
    /// Of the messages that are not expected to return: one for each silent topic, and one under nil for all other topics.
    private var streaks: [UInt64?: EchoStreak] = [:]
    /// The recent packets that were taken for echoes without proof.
    private var withheld: [(topic: UInt64, time: Int64, packet: [UInt8])] = []
    private var withheldBytes = 0
    /// By packet identifier. The broker sends an echo again if its PUBACK is lost.
    private var lastEchoes: [UInt16: Key] = [:]

    private var isEmpty: Bool { older.isEmpty && newer.isEmpty }
    private var isCertain: Bool { !isBridge || returned.count >= Self.proof }
    private var expectsEchoes: Bool { isCertain || returned.count >= silentTopics.count * Self.silenceWeight }
    private var hasNoLocal: Bool { !isCertain && silentTopics.count * Self.silenceWeight > Self.proof }

    mutating func add(topic: Bytes, payload: Bytes, now: Int64) {
        var key: Key { Key(topic: topic, payload: payload) }
        if !expectsEchoes, case let silent = silentTopic(topic), silent != nil || hasNoLocal {
            return streaks[silent, default: EchoStreak()].noteSent(key.message, now: now)
        }
        if isEmpty {
            periodStart = now
            _ = takeWithheld { _, time in now - time > Self.withholdTime }
        }
        if newer.count >= Self.maxCount { beginPeriod(now) }
        newer[key, default: 0] += 1
    }

    /// - Parameters:
    ///   - identifier: 0 at QoS 0.
    ///   - packet: the whole message; nil if it must not be delivered late.
    /// - Returns: whether the message is taken for an echo.
    mutating func remove(
        topic: Bytes, payload: Bytes, identifier: UInt16, isDuplicate: Bool, now: Int64, packet: () -> [UInt8]?
    ) -> Bool {
        if !expectsEchoes, case let silent = silentTopic(topic),
            streaks[silent]?.noteReceived(Key(topic: topic, payload: payload).message, now: now) == true
        {
            // The streak is no proof, so the next message that is missing restores the verdict.
            (silentTopics, streaks) = ([], [:])
            return false
        }
        let earlier = lastEchoes.removeValue(forKey: identifier)
        guard !isEmpty || isDuplicate else { return false }
        let key = Key(topic: topic, payload: payload)
        if !isDuplicate || earlier != key {
            guard removeExpected(key) else { return false }
            let isEcho = expectsEchoes
            if !isCertain { returned.insert(key) }
            guard isEcho else { return false }
            if !isCertain, withheld.count < Self.maxWithheld.count, withheldBytes < Self.maxWithheld.bytes,
                let packet = packet()
            {
                withheld.append((key.topic, now, packet))
                withheldBytes += packet.count
            }
        }
        if identifier != 0 { lastEchoes[identifier] = key }
        return true
    }

    /// - Returns: the topic's hash; nil unless it is silent.
    private func silentTopic(_ topic: Bytes) -> UInt64? {
        let hash = stableHash(topic)
        return silentTopics.contains(hash) ? hash : nil
    }

    /// After an interruption the newer ones go first, so that they are not blamed for an equal message that was lost.
    private mutating func removeExpected(_ key: Key) -> Bool {
        isInterrupted && Self.remove(key, from: &newer) || Self.remove(key, from: &older)
            || Self.remove(key, from: &newer)
    }

    private static func remove(_ key: Key, from counts: inout [Key: Int]) -> Bool {
        guard let count = counts[key] else { return false }
        counts[key] = count > 1 ? count - 1 : nil
        return true
    }

    // MARK: Checks

    /// The broker has confirmed all messages, and has got all acknowledgements.
    /// - Returns: whether a ping is to be sent, whose answer ends the check.
    mutating func beginCheck(now: Int64) -> Bool {
        let mayHaveLostSome = isInterrupted && !older.isEmpty && now - periodStart >= Self.grace
        guard isCertain ? mayHaveLostSome : !isEmpty else { return false }
        if older.isEmpty { beginPeriod(now) }
        isChecking = true
        return true
    }

    /// Echoes may be queued behind a message in flight.
    mutating func cancelCheck() { isChecking = false }

    /// - Returns: the packets that were wrongly taken for echoes.
    mutating func endCheck() -> [[UInt8]] { isChecking ? settle() : [] }

    /// While it is connected.
    /// - Returns: as ``endCheck()``.
    mutating func age(now: Int64) -> [[UInt8]] {
        guard now - periodStart >= Self.period else { return [] }
        defer { beginPeriod(now) }
        return settle()
    }

    /// The expected messages may be lost or late: there was no connection or subscription, or the source is held up.
    mutating func interrupt(now: Int64) {
        older.merge(exchange(&newer, with: [:]), uniquingKeysWith: +)
        periodStart = now
        isInterrupted = !older.isEmpty
        isChecking = false
    }

    private mutating func settle() -> [[UInt8]] {
        let missing = exchange(&older, with: [:])
        isChecking = false
        guard !exchange(&isInterrupted, with: false), !missing.isEmpty, !isCertain else { return [] }
        // So many matches are echoes, not coincidences. The broker has dropped the missing ones, probably from a full queue.
        guard withheld.count < Self.maxWithheld.count else { return [] }
        let topics = Set(missing.keys.lazy.map(\.topic))
        silentTopics.formUnion(topics.prefix(Self.proof))
        returned = returned.filter { !topics.contains($0.topic) }
        let doubtsAllEchoes = !expectsEchoes
        return takeWithheld { topic, _ in doubtsAllEchoes || topics.contains(topic) }
    }

    private mutating func beginPeriod(_ now: Int64) {
        older = exchange(&newer, with: [:])
        periodStart = now
        isInterrupted = false
        isChecking = false
    }

    private mutating func takeWithheld(where isTaken: (_ topic: UInt64, _ time: Int64) -> Bool) -> [[UInt8]] {
        let packets = withheld.filter { isTaken($0.topic, $0.time) }.map(\.packet)
        withheld.removeAll { isTaken($0.topic, $0.time) }
        withheldBytes -= packets.reduce(0) { $0 + $1.count }
        return packets
    }
}
