package import Access
import Buffers
import Problems
import Synchronization

/// Finds the clients whose every message is denied, across their connections, and raises their alarms. Any thread.
///
/// One denied message is enough for a client that has logged in and has never had one allowed. Other clients need
/// ``minRepeated`` in a row, so that neither a stray denial nor a scanner raises an alarm. [ADR-0066]
package final class DeniedPublishers: Sendable {
    /// The denied messages of a client since its last allowed one. Times are monotonic milliseconds.
    private struct Streak {
        let key: UInt64
        /// In the alarm's name. A client without an id of its own gets another one for each connection.
        let clientID: String
        let startedAt: Int64
        let minCount: Int
        var count = 0
        var lastAt: Int64 = 0
        var last: Refusal
        var client: ClientAccess
        /// To ask again when the rules change; nil for a long topic.
        var question: AccessQuestion?
        /// Of the access rules that have last denied the question.
        var generation: UInt64 = 0

        func isReported(now: Int64) -> Bool { count >= minCount && now - startedAt >= grace && !isQuiet(now: now) }
        func isQuiet(now: Int64) -> Bool { now - lastAt >= quietPeriod }
    }

    private struct State {
        var streaks: [UInt64: Streak] = [:]
        /// Fingerprints of the clients that have had a message allowed. A slot forgets its client for a later one.
        var allowed: [UInt32] = []
    }

    private static let minRepeated = 10
    /// Milliseconds in which an allowed message may still follow the first denied one.
    private static let grace: Int64 = 2000
    private static let quietPeriod: Int64 = 15 * 60_000
    /// Clients without a login may take half.
    private static let maxStreaks = 2048
    private static let maxNamed = 10
    private static let maxQuestionSize = 1024
    private static let allowedSlots = 1 << 16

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
            let wasAllowed = !state.allowed.isEmpty && state.allowed[Self.slot(key)] == Self.fingerprint(key)
            var streak =
                state.streaks[key]
                ?? Streak(
                    key: key, clientID: refusal.clientid ?? "", startedAt: now,
                    minCount: wasAllowed || client.isAnonymous ? Self.minRepeated : 1, last: refusal, client: client)
            streak.count += 1
            streak.lastAt = now
            streak.last = refusal
            streak.client = client
            streak.question = question
            state.streaks[key] = streak
        }
    }

    /// Call it for a connection's first allowed message, and for the first after a denied one.
    package func noteAllowed(key: UInt64) {
        state.withLock { state in
            if state.allowed.isEmpty { state.allowed = Array(repeating: 0, count: Self.allowedSlots) }
            state.allowed[Self.slot(key)] = Self.fingerprint(key)
            state.streaks[key] = nil
        }
    }

    func isReported(key: UInt64, now: Int64) -> Bool {
        state.withLock { $0.streaks[key]?.isReported(now: now) == true }
    }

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
            return state.streaks.values.filter { $0.isReported(now: now) }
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
