import Buffers
import Mesh
import Synchronization
import Topics

/// The retained message of each topic, for the whole node and longer than any session. [MQTT3-3.1.2-7]
///
/// Cold: a retained PUBLISH and a SUBSCRIBE come here.
final class RetainedStore: Sendable {
    private typealias Level = RetainedLevel

    private struct State {
        var root = Level()
        var count = 0
        var bytes = 0
        var expiry = RetainedExpiry()
        /// Who wrote each topic last, where other nodes have the messages too.
        var replica: RetainedReplica?
    }

    /// What became of a message that was to be retained.
    enum Outcome {
        /// With the stamp that other nodes are told, of a message that they should have.
        case stored(RetainedStamp?)
        case full, tooDeep, refused
        /// A later one has been there, or there is no place for it because of its stamp.
        case older
    }

    private let state = Guarded(State())
    /// Milliseconds since 1970 of the latest change. Written under the lock.
    private let latestTime = Atomic<Int64>(0)
    private let birthCounter = Atomic(0)
    /// The most topics that may have one; 0 for no limit.
    private let limit: Int
    /// What all messages together may take in memory; 0 for no limit.
    private let byteLimit: Int

    init(limit: Int, byteLimit: Int) {
        self.limit = limit
        self.byteLimit = byteLimit
    }

    var count: Int { state.withLock { $0.count } }

    /// The number of the last message that has arrived from another node.
    var lastArrival: UInt64 { state.withLock { $0.root.lastArrival } }

    func hasMessage(on topic: Bytes) -> Bool { message(on: topic) != nil }

    /// It may have expired.
    func message(on topic: Bytes) -> Message? { state.withLock { Self.find(topic, in: $0.root) } }

    /// Rises after each change of a ``BirthRecord``. Takes no lock.
    var birthChanges: Int { birthCounter.load(ordering: .acquiring) }

    private func noteChange(of topic: Bytes) {
        if BirthRecord.isRecord(topic) { birthCounter.add(1, ordering: .releasing) }
    }

    /// The time of a CONNECT for its ``RetainedWriter``: after all changes so far, even if the clock was set back. Takes no lock.
    func connectionTime(wall: Int64) -> Int64 { max(wall, latestTime.load(ordering: .relaxed) + 1) }

    /// The later connection of the same client that has last changed the topic, if that supersedes a change by `writer`.
    func successor(of writer: RetainedWriter, on topic: Bytes, wall: Int64) -> RetainedWriter? {
        state.withLock { Self.successor(of: writer, on: topic, wall: wall, in: $0) }
    }

    private static func successor(of writer: RetainedWriter?, on topic: Bytes, wall: Int64, in state: State)
        -> RetainedWriter?
    {
        guard let writer, let last = stamp(of: topic, in: state),
            HybridClock.wall(of: last.time) <= wall + RetainedReplica.largestLead
        else { return nil }
        let time = HybridClock.reading(wall: max(wall, state.replica?.latestTime ?? 0))
        return last.supersedes(RetainedStamp(time: time, origin: writer.origin)) ? last.writer : nil
    }

    /// A node without a mesh has none for deletions.
    private static func stamp(of topic: Bytes, in state: State) -> RetainedStamp? {
        guard state.replica == nil else { return state.replica?[topic]?.stamp }
        guard let message = find(topic, in: state.root), message.header.publisher?.writer != nil else { return nil }
        return impliedStamp(of: message)
    }

    /// The stamp of a message that no other node gets.
    private static func impliedStamp(of message: Message) -> RetainedStamp {
        let origin = message.header.publisher?.writer?.origin ?? 0
        return RetainedStamp(time: HybridClock.reading(wall: message.traits.receivedAt), origin: origin)
    }

    /// Runs a change under the lock.
    private func change<Result>(wall: Int64, _ body: (inout State) -> Result) -> Result {
        state.withLock { state in
            let result = body(&state)
            let latest = state.replica?.latestTime ?? max(wall, latestTime.load(ordering: .relaxed))
            latestTime.store(latest, ordering: .relaxed)
            return result
        }
    }

    /// What a level of a topic takes, about: a hundred of them are more than most messages.
    private static let levelSize = 256

    /// The tree is walked and freed level by level on the stack.
    private static let deepest = 1024

    /// - Parameters:
    ///   - stamp: of another node's client that set it; nil for one of this node.
    ///   - wall: milliseconds since 1970.
    ///   - persist: writes it to the disk, under the lock so that both are in the same order; false refuses it.
    ///   - discard: removes the previous message from the disk, under the lock. It is called if another node's
    ///     ``BirthRecord`` cannot be stored, since the previous one would give wrong names. Other nodes keep the new one.
    /// - Returns: `full` when the topic has none yet and there are as many as may be, and when there is no room for the message.
    func store(
        _ message: Message, stamp: RetainedStamp? = nil, wall: Int64, persist: (RetainedStamp) -> Bool = { _ in true },
        discard: () -> Void = {}
    ) -> Outcome {
        let levels = Self.levels(of: message.view.topic)
        guard levels.count <= Self.deepest else { return .tooDeep }
        return change(wall: wall) { state in
            withExtendedLifetime(message) {
                let before = state.replica?[message.view.topic]
                guard let stamp else {
                    let writer = message.header.publisher?.writer
                    guard Self.successor(of: writer, on: message.view.topic, wall: wall, in: state) == nil else {
                        return .older
                    }
                    let own =
                        Self.isLocal(message.view.topic)
                        ? nil : state.replica?.write(message.view.topic, isDeleted: false, wall: wall, by: writer)
                    let outcome = place(message, levels, &state) { persist(own ?? Self.impliedStamp(of: message)) }
                    if case .stored = outcome { return .stored(own) }
                    state.replica?.revert(message.view.topic, to: before)
                    return outcome
                }
                guard state.replica?.admit(message.view.topic, stamp: stamp, isDeleted: false, wall: wall) == .admitted
                else { return .older }
                let outcome = place(message, levels, &state, hasArrived: true) { persist(stamp) }
                if case .stored = outcome { return outcome }
                state.replica?.revert(message.view.topic, to: before)
                if BirthRecord.isRecord(message.view.topic),
                    Self.remove(levels[...], below: state.root, only: nil, &state)
                {
                    state.replica?.expire(message.view.topic)
                    noteChange(of: message.view.topic)
                    discard()
                }
                return outcome
            }
        }
    }

    /// A message from an earlier life of the node: as old as it is, and there whatever the limits are now.
    func restore(_ message: Message, stamp: RetainedStamp) -> Outcome {
        let topic = message.view.topic
        let levels = Self.levels(of: topic)
        guard levels.count <= Self.deepest else { return .tooDeep }
        return change(wall: 0) { state in
            let outcome = place(message, levels, &state, isBounded: false) { true }
            if case .stored = outcome, !Self.isLocal(topic) {
                state.replica?.restore(topic, stamp: stamp, isDeleted: false)
            }
            return outcome
        }
    }

    /// A deletion from an earlier life of the node, which other nodes may not have heard of.
    /// - Returns: false when the topic has a message again, or the node has no mesh.
    func restoreDeletion(of topic: Bytes, stamp: RetainedStamp) -> Bool {
        change(wall: 0) { state in
            guard state.replica != nil, Self.find(topic, in: state.root) == nil else { return false }
            state.replica?.restore(topic, stamp: stamp, isDeleted: true)
            return true
        }
    }

    /// The limit that ``store(_:stamp:wall:persist:discard:)`` would meet at the moment.
    func limit(metBy message: MessageView) -> RetainedLimit? {
        let depth = TopicSyntax.levels(message.topic)
        guard depth <= Self.deepest else { return .depth }
        let size = Message.byteCount(of: message)
        return state.withLock { state in
            // Far from the limits, the topic need not be looked up.
            if hasRoom(isNewTopic: true, growth: size + depth * Self.levelSize, state) { return nil }
            let (level, known) = Self.descend(Self.levels(of: message.topic), from: state.root)
            let old = known == depth ? level.message : nil
            let growth = size - (old?.byteCount ?? 0) + (depth - known) * Self.levelSize
            return hasRoom(isNewTopic: old == nil, growth: growth, state) ? nil : .capacity
        }
    }

    /// - Parameter usesReserve: the message may exceed the byte limit by an eighth.
    private func hasRoom(isNewTopic: Bool, growth: Int, usesReserve: Bool = false, _ state: State) -> Bool {
        let reserve = usesReserve ? byteLimit / 8 : 0
        return (!isNewTopic || limit == 0 || state.count < limit)
            && (byteLimit == 0 || growth <= 0 || state.bytes + growth - reserve <= byteLimit)
    }

    /// Follows a topic's levels as far as they exist.
    /// - Returns: the last such level, and their number.
    private static func descend(_ levels: [[UInt8]], from root: Level, visit: (Level) -> Void = { _ in })
        -> (level: Level, known: Int)
    {
        var (level, known) = (root, 0)
        visit(root)
        while known < levels.count, let next = level.children[levels[known]] {
            (level, known) = (next, known + 1)
            visit(level)
        }
        return (level, known)
    }

    /// - Parameter hasArrived: it comes from another node.
    private func place(
        _ message: Message, _ levels: [[UInt8]], _ state: inout State, isBounded: Bool = true, hasArrived: Bool = false,
        _ persist: () -> Bool
    ) -> Outcome {
        let arrival = hasArrived ? state.root.lastArrival + 1 : 0
        let (last, known) = Self.descend(levels, from: state.root) { if hasArrived { $0.lastArrival = arrival } }
        var level = last
        let old = known == levels.count ? level.message : nil
        let growth = message.byteCount - (old?.byteCount ?? 0) + (levels.count - known) * Self.levelSize
        // A will and another node's message cannot be refused, and the value that they replace would be false.
        let usesReserve = old != nil && (hasArrived || message.header.publisher?.writer?.isWill == true)
        guard !isBounded || hasRoom(isNewTopic: old == nil, growth: growth, usesReserve: usesReserve, state) else {
            return .full
        }
        guard persist() else { return .refused }
        for name in levels[known...] {
            let next = Level()
            next.lastArrival = arrival
            level.children[name] = next
            level = next
        }
        if old == nil { state.count += 1 }
        state.bytes += growth
        // After a restart, the same message can come again with another stamp.
        if old?.header.id != message.header.id { level.arrival = arrival }
        level.message = message
        state.expiry.update(level)
        noteChange(of: message.view.topic)
        return .stored(nil)
    }

    /// - Parameters:
    ///   - stamp: of another node's client that deleted it; nil for one of this node.
    ///   - wall: milliseconds since 1970.
    ///   - writer: the connection on this node that deletes it.
    ///   - persist: removes it from the disk, under the lock, if there was one, and keeps the stamp there, if it has one.
    /// - Returns: the stamp that other nodes are told: they may have a message that this one has not.
    @discardableResult
    func remove(
        _ topic: Bytes, stamp: RetainedStamp? = nil, wall: Int64, by writer: RetainedWriter? = nil,
        persist: (_ stamp: RetainedStamp?, _ wasThere: Bool) -> Void = { _, _ in }
    ) -> RetainedStamp? {
        let levels = Self.levels(of: topic)
        guard levels.count <= Self.deepest else { return nil }
        return change(wall: wall) { state in
            if let stamp {
                guard state.replica?.admit(topic, stamp: stamp, isDeleted: true, wall: wall) == .admitted else {
                    return nil
                }
            }
            guard Self.successor(of: writer, on: topic, wall: wall, in: state) == nil else { return nil }
            let isOwn = stamp == nil && !Self.isLocal(topic)
            let own = isOwn ? state.replica?.write(topic, isDeleted: true, wall: wall, by: writer) : nil
            let wasThere = Self.remove(levels[...], below: state.root, only: nil, &state)
            if wasThere { noteChange(of: topic) }
            if wasThere || stamp != nil || own != nil { persist(stamp ?? own, wasThere) }
            return own
        }
    }

    // MARK: Other nodes

    /// From now on topics have stamps. Before anything is stored.
    /// - Parameter origin: this node's number in them.
    func replicate(origin: UInt64) {
        state.withLock { $0.replica = RetainedReplica(origin: origin) }
        noteSynced(at: 0)
    }

    /// See ``RetainedReplica/syncedAt``.
    func noteSynced(at wall: Int64) { state.withLock { $0.replica?.syncedAt = wall } }

    /// What a node says of itself stays there.
    private static func isLocal(_ topic: Bytes) -> Bool { topic.starts(with: "$SYS/".utf8) }

    /// The batch that shows another node what is here; nil without a mesh.
    func digest(wall: Int64) -> OutputBuffer? { state.withLock { $0.replica?.digest(wall: wall) } }

    /// - Returns: the buckets of topics that are not the same here; nil when the bytes are no digest.
    func differences(from digest: Bytes, wall: Int64) -> [Int]? {
        state.withLock { $0.replica?.differences(from: digest, wall: wall) }
    }

    /// Whether the node whose digest came last has the same day.
    var isClockConfirmed: Bool { state.withLock { $0.replica?.isClockConfirmed ?? true } }

    /// The topics of a bucket; without message when it is deleted or has come to its end.
    func entries(in bucket: Int, now: Int64) -> [(topic: [UInt8], entry: RetainedReplica.Entry, message: Message?)] {
        state.withLock { state in
            (state.replica?.entries(in: bucket, wall: now) ?? []).map { topic, entry in
                let found = entry.isDeleted ? nil : topic.withUnsafeBytes { Self.find($0, in: state.root) }
                return (topic, entry, found.flatMap { $0.traits.expiresAt > now ? $0 : nil })
            }
        }
    }

    private static func find(_ topic: Bytes, in root: Level) -> Message? {
        let levels = levels(of: topic)
        let (level, known) = descend(levels, from: root)
        return known == levels.count ? level.message : nil
    }

    /// Forgets deletions that every node has heard of by now, or for which there is no room.
    /// - Parameters:
    ///   - most: bounds the work. After each deletion two, so that they never are too many.
    ///   - forget: removes one from the disk, under the lock.
    func sweepTombstones(wall: Int64, most: Int = 1000, forget: (Bytes) -> Void = { _ in }) {
        state.withLock { state in
            for topic in state.replica?.sweep(wall: wall, most: most) ?? [] { topic.withUnsafeBytes(forget) }
        }
    }

    /// Removes messages that have expired, those that expired first.
    /// - Parameter most: bounds the work and the time under the lock.
    /// - Parameter persist: removes one from the disk, under the lock.
    /// - Returns: how many were removed.
    func removeExpired(now: Int64, most: Int, persist: (Bytes) -> Void = { _ in }) -> Int {
        state.withLock { state in
            var removed = 0
            while removed < most, let level = state.expiry.first, level.expiresAt <= now, let message = level.message {
                let levels = Self.levels(of: message.view.topic)
                guard Self.remove(levels[...], below: state.root, only: message, &state) else { break }
                removed += 1
                withExtendedLifetime(message) {
                    state.replica?.expire(message.view.topic)
                    persist(message.view.topic)
                }
            }
            return removed
        }
    }

    /// Removes the message and the levels that carried nothing else.
    private static func remove(
        _ levels: ArraySlice<[UInt8]>, below level: Level, only: Message?, _ state: inout State
    ) -> Bool {
        guard let name = levels.first else {
            guard let message = level.message, only == nil || only === message else { return false }
            level.message = nil
            state.count -= 1
            state.bytes -= message.byteCount
            state.expiry.remove(level)
            return true
        }
        guard let child = level.children[name] else { return false }
        let removed = remove(levels.dropFirst(), below: child, only: only, &state)
        if child.message == nil, child.children.isEmpty {
            level.children[name] = nil
            state.bytes -= levelSize
        }
        return removed
    }

    /// Calls `body` with the messages whose topics match, but for those that have expired.
    func match(_ filter: Bytes, now: Int64, _ body: (Message) -> Void) {
        for message in messages(matching: filter, now: now).found { body(message) }
    }

    static let anyArrival: ClosedRange<UInt64> = 0...UInt64.max

    /// - Parameter arrivals: selects messages from other nodes. Levels below which none has arrived since are skipped.
    /// - Returns: with the ``lastArrival`` at that moment.
    func messages(matching filter: Bytes, among arrivals: ClosedRange<UInt64> = RetainedStore.anyArrival, now: Int64)
        -> (found: [Message], lastArrival: UInt64)
    {
        let levels = Self.levels(of: filter)
        guard levels.count <= Self.deepest else { return ([], lastArrival) }
        var found: [Message] = []
        let arrival = state.withLock { state in
            Self.collect(levels[...], at: state.root, isRoot: true, among: arrivals) { message in
                if message.traits.expiresAt > now { found.append(message) }
            }
            return state.root.lastArrival
        }
        return (found, arrival)
    }

    /// The topics of all, those of `$SYS` too, in no order.
    func topics(now: Int64) -> [String] {
        var topics: [String] = []
        state.withLock { state in
            Self.collectAll(at: state.root, skippingSystem: false, among: Self.anyArrival) { message in
                if message.traits.expiresAt > now { topics.append(String(decoding: message.view.topic, as: UTF8.self)) }
            }
        }
        return topics
    }

    private static func collect(
        _ levels: ArraySlice<[UInt8]>, at level: Level, isRoot: Bool, among arrivals: ClosedRange<UInt64>,
        _ body: (Message) -> Void
    ) {
        guard level.lastArrival >= arrivals.lowerBound else { return }
        guard let name = levels.first else {
            if let message = level.message, arrivals.contains(level.arrival) { body(message) }
            return
        }
        let rest = levels.dropFirst()
        if name == [UInt8(ascii: "#")], rest.isEmpty {
            collectAll(at: level, skippingSystem: isRoot, among: arrivals, body)
        } else if name == [UInt8(ascii: "+")] {
            for (key, child) in level.children where !(isRoot && key.first == UInt8(ascii: "$")) {
                collect(rest, at: child, isRoot: false, among: arrivals, body)
            }
        } else if let child = level.children[name] {
            collect(rest, at: child, isRoot: false, among: arrivals, body)
        }
    }

    private static func collectAll(
        at level: Level, skippingSystem: Bool, among arrivals: ClosedRange<UInt64>, _ body: (Message) -> Void
    ) {
        guard level.lastArrival >= arrivals.lowerBound else { return }
        if let message = level.message, arrivals.contains(level.arrival) { body(message) }
        for (key, child) in level.children where !(skippingSystem && key.first == UInt8(ascii: "$")) {
            collectAll(at: child, skippingSystem: false, among: arrivals, body)
        }
    }

    private static func levels(of topic: Bytes) -> [[UInt8]] {
        topic.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map { Array($0) }
    }
}
