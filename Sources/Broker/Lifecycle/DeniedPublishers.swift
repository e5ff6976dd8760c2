package import Access
import Buffers
import Problems
import Synchronization

/// Finds the clients whose every message is denied, across their connections, and raises their alarms. Any thread.
///
/// One denied message is enough for a client that has logged in and has never had one allowed. Other clients need
/// ``minRepeated`` in a row, so that neither a stray denial nor a scanner raises an alarm. In a cluster, a message that
/// another node has allowed counts too, so such a client is only a suspect until the others have been asked. [ADR-0066]
package final class DeniedPublishers: Sendable {
    /// The denied messages of a client since its last allowed one. Times are monotonic milliseconds.
    private struct Streak {
        let key: UInt64
        /// In the alarm's name. A client without an id of its own gets another one for each connection.
        let clientID: String
        var startedAt: Int64
        var minCount: Int
        var count = 0
        var lastAt: Int64 = 0
        var last: Refusal
        var client: ClientAccess
        /// To ask again when the rules change; nil for a long topic.
        var question: AccessQuestion?
        /// Of the access rules that have last denied the question.
        var generation: UInt64 = 0
        /// Whether the other nodes have been asked since it became a suspect.
        var isConfirmed = false

        func isSuspect(now: Int64) -> Bool { count >= minCount && now - startedAt >= grace && !isQuiet(now: now) }
        func isQuiet(now: Int64) -> Bool { now - lastAt >= quietPeriod }
    }

    private struct State {
        var streaks: [UInt64: Streak] = [:]
        /// Fingerprints of the clients that have had a message allowed. A slot forgets its client for a later one.
        var allowed: [UInt32] = []
        /// For each slot, the time of the last ``noteAllowed(key:now:)``; ``elsewhere`` if only other nodes had one.
        var allowedAt: [Int64] = []
        var hasPeers = false

        func isReported(_ streak: Streak, now: Int64) -> Bool {
            streak.isSuspect(now: now) && (streak.isConfirmed || !hasPeers)
        }

        func wasAllowed(_ key: UInt64) -> Bool { !allowed.isEmpty && allowed[slot(key)] == fingerprint(key) }

        mutating func rememberAllowed(_ key: UInt64, at time: Int64) {
            if allowed.isEmpty {
                allowed = Array(repeating: 0, count: allowedSlots)
                allowedAt = Array(repeating: 0, count: allowedSlots)
            }
            allowed[slot(key)] = fingerprint(key)
            allowedAt[slot(key)] = time
        }
    }

    private static let minRepeated = 10
    /// Milliseconds in which an allowed message may still follow the first denied one.
    private static let grace: Int64 = 2000
    private static let quietPeriod: Int64 = 15 * 60_000
    /// Clients without a login may take half.
    package static let maxStreaks = 2048
    private static let maxNamed = 10
    private static let maxQuestionSize = 1024
    private static let allowedSlots = 1 << 16
    private static let elsewhere = Int64.min

    private let state = Mutex(State())

    package init() {}

    /// - Parameters:
    ///   - key: identifies the client across its connections.
    ///   - now: monotonic milliseconds.
    package func noteDenied(
        _ request: AccessRequest, _ refusal: Refusal, of client: ClientAccess, key: UInt64, now: Int64
    ) {
        let question = request.topic.count <= Self.maxQuestionSize ? AccessQuestion(request) : nil
        state.withLock { state in
            let hasRoom = state.streaks.count < Self.maxStreaks / (client.isAnonymous ? 2 : 1)
            guard hasRoom || state.streaks[key] != nil else { return }
            var streak =
                state.streaks[key]
                ?? Streak(
                    key: key, clientID: refusal.clientid ?? "", startedAt: now,
                    minCount: state.wasAllowed(key) || client.isAnonymous ? Self.minRepeated : 1, last: refusal,
                    client: client)
            if streak.isQuiet(now: now) { streak.isConfirmed = false }
            streak.count += 1
            streak.lastAt = now
            streak.last = refusal
            streak.client = client
            streak.question = question
            state.streaks[key] = streak
        }
    }

    /// Call it for a connection's first allowed message, and for the first after a denied one.
    package func noteAllowed(key: UInt64, now: Int64) {
        state.withLock { state in
            state.rememberAllowed(key, at: now)
            state.streaks[key] = nil
        }
    }

    func isReported(key: UInt64, now: Int64) -> Bool {
        state.withLock { state in state.streaks[key].map { state.isReported($0, now: now) } ?? false }
    }

    // MARK: Other nodes

    /// From now on, a suspect is reported only after ``settle(_:askedAt:allowedAt:)``.
    package func expectPeers() { state.withLock { $0.hasPeers = true } }

    /// The keys to ask the other nodes about, including those of the clients that have an alarm.
    package func suspects(now: Int64) -> [UInt64] {
        state.withLock { $0.streaks.values.filter { $0.isSuspect(now: now) }.map(\.key) }
    }

    /// The time of the client's last ``noteAllowed(key:now:)`` on this node; nil if none is remembered.
    package func lastAllowed(key: UInt64) -> Int64? {
        let time = state.withLock { $0.wasAllowed(key) ? $0.allowedAt[Self.slot(key)] : Self.elsewhere }
        return time == Self.elsewhere ? nil : time
    }

    /// Takes the other nodes' answers about the ``suspects(now:)`` of the time `askedAt`.
    /// - Parameter allowedAt: the latest of their ``lastAllowed(key:)``, by this node's clock.
    package func settle(_ suspects: [UInt64], askedAt: Int64, allowedAt: [UInt64: Int64]) {
        state.withLock { state in
            for key in suspects {
                guard var streak = state.streaks[key] else { continue }
                if let time = allowedAt[key] {
                    if !state.wasAllowed(key) { state.rememberAllowed(key, at: Self.elsewhere) }
                    guard time < streak.lastAt else {
                        state.streaks[key] = nil
                        continue
                    }
                    streak.minCount = Self.minRepeated
                    // Only the last denial is known to have come after it.
                    if time >= streak.startedAt { (streak.startedAt, streak.count) = (streak.lastAt, 1) }
                }
                streak.isConfirmed = streak.isSuspect(now: askedAt)
                state.streaks[key] = streak
            }
        }
    }

    // MARK: Alarms

    /// For one thread, which keeps the changes of an alarm in order.
    /// - Parameter now: monotonic milliseconds.
    package func update(_ alarms: AlarmTable, access: AccessControl?, now: Int64) {
        if let access { endAllowed(by: access) }
        let reported = state.withLock { state in
            // A device may publish less often than the quiet period, so its count stays while there is room.
            let isCrowded = state.streaks.count >= Self.maxStreaks / 2
            for streak in state.streaks.values.filter({ $0.isQuiet(now: now) && (isCrowded || $0.client.isAnonymous) })
            {
                state.streaks[streak.key] = nil
            }
            return state.streaks.values.filter { [state] in state.isReported($0, now: now) }
        }.sorted { ($0.startedAt, $0.key) < ($1.startedAt, $1.key) }
        let types = Alarms.clients
        var problems = reported.prefix(Self.maxNamed).map { types.publisherDenied(Self.describe($0)) }
        if case let others = reported.dropFirst(Self.maxNamed), let example = others.first {
            problems.append(types.publishersDenied((clients: others.count, example: Self.describe(example))))
        }
        alarms.replace(types.publisherDenied.kind, types.publishersDenied.kind, with: problems)
    }

    /// Ends the streaks whose last message the changed rules allow, since their clients may not publish again soon.
    private func endAllowed(by access: AccessControl) {
        let generation = access.generation
        for streak in state.withLock({ $0.streaks.values.filter { $0.generation != generation } }) {
            let step = streak.question?.withRequest {
                access.authorizationChain.decide(streak.client, $0, isCounted: false)
            }
            let isAllowed = if case .decided(let decision)? = step { decision.isAllowed } else { !access.authorizes }
            state.withLock {
                if isAllowed { $0.streaks[streak.key] = nil } else { $0.streaks[streak.key]?.generation = generation }
            }
        }
    }

    private static func describe(_ streak: Streak) -> DeniedMessages {
        (
            clientID: streak.clientID, username: streak.last.username, listener: streak.client.listenerID,
            count: streak.count, topic: streak.last.topic ?? "", reason: streak.last.detail ?? ""
        )
    }

    private static func slot(_ key: UInt64) -> Int { Int(truncatingIfNeeded: key) & (allowedSlots - 1) }
    private static func fingerprint(_ key: UInt64) -> UInt32 { UInt32(key >> 32) | 1 }
}
