package import Buffers
import Topics

/// A filter that persistent sessions subscribe to. Every node has the set of them, to know which messages go to the log.
package struct FilterKey: Hashable, Sendable {
    package let filter: String
    /// Empty outside shared groups.
    package let group: String
    /// 0, or 1 for both higher levels.
    package let qos: UInt8

    init(_ subscription: StoredSubscription) {
        let text = String(decoding: subscription.filter, as: UTF8.self)
        let shared = SharedFilter(text)
        filter = shared?.filter ?? ExclusiveFilter.inner(text) ?? text
        group = shared?.group ?? ""
        qos = min(subscription.qos, 1)
    }

    package init(_ input: inout StoredReader) { (filter, group, qos) = (input.text(), input.text(), input.byte()) }

    package func append(to buffer: OutputBuffer) {
        buffer.append(counted: filter)
        buffer.append(counted: group)
        buffer.append(qos)
    }

    /// The same on every node.
    package var digest: UInt64 {
        var digest = StateDigest()
        digest.add(OutputBuffer.encode(append))
        return digest.value
    }

    // MQTT compares bytes, whereas String equates canonically equivalent text.
    package static func == (a: FilterKey, b: FilterKey) -> Bool {
        a.qos == b.qos && a.filter.utf8.elementsEqual(b.filter.utf8) && a.group.utf8.elementsEqual(b.group.utf8)
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(ByteString(filter))
        hasher.combine(ByteString(group))
    }
}

/// The subscriptions of persistent sessions, by topic and by shared group.
final class SubscriptionIndex {
    struct Member {
        /// Owned by the machine, which removes a session's subscriptions before the session.
        unowned(unsafe) let session: SessionState
        /// Tells overlapping subscriptions with one topic filter apart.
        let isExclusive: Bool
        let qos: UInt8
        let noLocal: Bool
        let retainAsPublished: Bool
        let identifier: UInt32
    }

    /// One session that gets a message, once, by all its matching subscriptions. [MQTT-3.3.4-2]
    struct Match {
        /// As in ``Member``.
        unowned(unsafe) let session: SessionState
        var qos: UInt8
        var retainAsPublished: Bool
        var identifier: UInt32
        var otherIdentifiers: [UInt32]?

        /// Its identifiers do not fit a ``QueueNote``, so the session needs its own copy of the message.
        var needsCopy: Bool { otherIdentifiers != nil || identifier > 0xFFFF }
    }

    private let topics = TopicIndex<Member>()
    /// By `group/filter`, in the order of the sessions' ids.
    private var groups: [[UInt8]: [(member: Member, filter: [UInt8])]] = [:]
    private var matchNumber: UInt64 = 0
    private var groupName: [UInt8] = []
    private(set) var filters: [FilterKey: Int] = [:]
    /// The exclusive or of the filters' digests.
    private(set) var digest: UInt64 = 0
    /// The filters outside groups that have at least ``Broadcast/minSessions``.
    private var broadcastFilters: Set<FilterKey> = []
    /// Rises when a group's members change, or the connection or holder of one.
    private(set) var groupVersion: UInt64 = 0

    /// - Returns: the filter, if no session had it.
    func add(_ subscription: StoredSubscription, of session: SessionState) -> FilterKey? {
        let key = FilterKey(subscription)
        let member = Member(
            session: session, isExclusive: subscription.filter.count != key.filter.utf8.count, qos: subscription.qos,
            noLocal: subscription.noLocal, retainAsPublished: subscription.retainAsPublished,
            identifier: subscription.identifier)
        if key.group.isEmpty {
            Array(key.filter.utf8).withUnsafeBytes { topics.insert(member, filter: $0) }
        } else {
            let name = Self.name(of: key)
            let before = groups[name]?.lastIndex { $0.member.session.id <= session.id }
            groups[name, default: []].insert((member, subscription.filter), at: (before ?? -1) + 1)
        }
        filters[key, default: 0] += 1
        noteChange(of: key, in: session, by: 1)
        guard filters[key] == 1 else { return nil }
        digest ^= key.digest
        return key
    }

    /// - Returns: the filter, if no other session has it.
    func remove(_ subscription: StoredSubscription, of session: SessionState) -> FilterKey? {
        let key = FilterKey(subscription)
        assert(filters[key] != nil, "The index has every subscription of a session.")
        if key.group.isEmpty {
            let isExclusive = subscription.filter.count != key.filter.utf8.count
            _ = Array(key.filter.utf8).withUnsafeBytes { filter in
                topics.remove(filter: filter) { $0.session === session && $0.isExclusive == isExclusive }
            }
        } else {
            let name = Self.name(of: key)
            groups[name]?.removeAll { $0.member.session === session && $0.filter == subscription.filter }
            if groups[name]?.isEmpty == true { groups[name] = nil }
        }
        filters[key, default: 1] -= 1
        noteChange(of: key, in: session, by: -1)
        guard filters[key] == 0 else { return nil }
        filters[key] = nil
        digest ^= key.digest
        return key
    }

    private func noteChange(of key: FilterKey, in session: SessionState, by change: Int) {
        if !key.group.isEmpty {
            session.sharedSubscriptions += change
            assert(session.sharedSubscriptions >= 0, "A session leaves only groups that it has joined.")
            groupVersion += 1
        } else if filters[key] ?? 0 >= Broadcast.minSessions {
            broadcastFilters.insert(key)
        } else if !broadcastFilters.isEmpty {
            broadcastFilters.remove(key)
        }
    }

    func noteConnectionChange(of session: SessionState) { if session.sharedSubscriptions > 0 { groupVersion += 1 } }

    var broadcasts: [Broadcast] {
        broadcastFilters.filter { $0.qos > 0 }.map { Broadcast(filter: $0.filter, sessions: filters[$0] ?? 0) }
    }

    /// The filters of at least ``Broadcast/minSessions`` sessions that match the topic, in the same order on all cores.
    func broadcastFilters(on topic: Bytes) -> [[UInt8]] {
        let matching = broadcastFilters.map { Array($0.filter.utf8) }
            .filter { $0.withUnsafeBytes { TopicSyntax.matches(filter: $0, topic: topic) } }
        return Set(matching).sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// By group, the members among which ``choose(_:from:)`` decides, in its order.
    var candidates: [[UInt8]: [SessionState]] {
        groups.mapValues { members in
            let sessions = members.filter { $0.member.qos > 0 }.map(\.member.session)
            return sessions.contains(where: \.status.isOnline) ? sessions.filter(\.status.isOnline) : sessions
        }
    }

    /// The online members of the session's groups.
    func onlinePeers(of session: SessionState) -> [SessionState] {
        session.subscriptions.values.flatMap { groups[Self.name(of: FilterKey($0))] ?? [] }.map(\.member.session)
            .filter(\.status.isOnline)
    }

    private static func name(of key: FilterKey) -> [UInt8] { Array("\(key.group)/\(key.filter)".utf8) }

    /// Appends the sessions that subscribe outside groups. Their order differs between cores, so no result may depend
    /// on it.
    /// - Returns: whether a subscription of the publisher was skipped because of No Local.
    func match(_ publish: Publish, into matches: inout [Match]) -> Bool {
        var skippedPublisher = false
        matchNumber += 1
        let (number, client) = (matchNumber, Bytes(rebasing: publish.body[publish.client]))
        topics.match(Bytes(rebasing: publish.body[publish.topic])) { element in
            let member = element.pointee
            let session = member.session
            // [MQTT-3.8.3-3]
            if member.noLocal, session.client.elementsEqual(client) { return skippedPublisher = true }
            guard publish.origin == 0 || publish.origin == session.origin else { return }
            guard session.match.number == number else {
                session.match = (number, matches.count)
                return matches.append(
                    Match(
                        session: session, qos: member.qos, retainAsPublished: member.retainAsPublished,
                        identifier: member.identifier))
            }
            matches[session.match.index].add(member)
        }
        return skippedPublisher
    }

    /// Chooses among a group's persistent members.
    /// - Parameter run: the publishing node.
    func choose(_ publish: Publish, from run: UInt64) -> (member: Member, filter: [UInt8])? {
        groupName.replaceSubrange(groupName.indices, with: publish.group)
        guard let members = groups[groupName] else { return nil }
        func rank(_ member: Member) -> Int {
            guard publish.grantedQoS(member.qos) > 0 else { return 0 }
            guard member.session.status.isOnline else { return 1 }
            return publish.choice == .local && member.session.run == run ? 3 : 2
        }
        guard let best = members.lazy.map({ rank($0.member) }).max(), best > 0 else { return nil }
        let candidates = members.lazy.filter { rank($0.member) == best }
        guard publish.choice != .sticky else {
            return candidates.min { $0.member.session.status.connectedAt < $1.member.session.status.connectedAt }
        }
        return candidates.dropFirst(Int(publish.turn) % candidates.count).first
    }
}

extension SubscriptionIndex.Match {
    fileprivate mutating func add(_ member: SubscriptionIndex.Member) {
        qos = max(qos, member.qos)
        retainAsPublished = retainAsPublished || member.retainAsPublished
        guard member.identifier != 0, member.identifier != identifier else { return }
        guard identifier != 0 else { return identifier = member.identifier }
        let all = Set([identifier, member.identifier] + (otherIdentifiers ?? [])).sorted()
        (identifier, otherIdentifiers) = (all[0], Array(all.dropFirst()))
    }
}
