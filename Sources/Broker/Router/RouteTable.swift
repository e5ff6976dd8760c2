import Buffers
import Mesh
import Sessions
import Topics

/// The router's state: the topic index and the shared groups. Only under the router's lock.
final class RouteTable {
    private struct Element {
        /// All that matching reads. `owner` keeps its references alive, so matching changes no reference count.
        enum Target {
            case session(Unmanaged<Session>, DeliveryOptions)
            case group(Unmanaged<SharedGroup>)
            case rule(Unmanaged<InstalledRule>)
            case check(Unmanaged<InstalledCheck>)
            case nodes(Unmanaged<RemoteSubscribers>)
            /// Persistent sessions on any node, as the session log says.
            case stored(qos: UInt8)
        }

        let target: Target
        let owner: AnyObject?
    }

    private let index = TopicIndex<Element>()
    private var groups: [SharedFilter: SharedGroup] = [:]
    private var groupsByNumber: [UInt32: SharedGroup] = [:]
    private var lastGroupNumber: UInt32 = 0
    /// Counts the moves of sessions between shards. A route carries the epoch at which it was matched.
    private var epoch: UInt64 = 1
    private var subscriptionCount = 0
    private var sharedSubscriptionCount = 0
    /// By filter, the number of rules and payload checks that have it.
    private var ruleFilters: [String: Int] = [:]
    private var checks: [InstalledCheck] = []
    /// See ``UnreachableNodes``.
    var outages: UInt64 = 0
    var awaitedNodes: UInt64 = 0

    // MARK: Reading

    /// - Parameter reachable: the other nodes that are up, by slot.
    @inline(__always)
    func match(
        _ topic: Bytes, on shard: Int, reachable: UInt64, into draft: inout RouteDraft,
        matches: inout RouteMatches
    ) {
        draft.epoch = epoch
        draft.unreachable.outages = outages
        draft.unreachable.awaited = awaitedNodes
        index.match(topic) { element in
            switch element.pointee.target {
            case .session(let session, let options):
                session._withUnsafeGuaranteedRef { session in
                    let place = session.place
                    let isStored = session.isStored
                    // The log's filter may not be here yet when the client publishes after its own SUBSCRIBE.
                    if isStored { draft.addStored(qos: options.qos) }
                    guard place.shard != shard else { return draft.add(session, options, movedAt: place.epoch) }
                    draft.remoteShards |= 1 << UInt64(place.shard)
                    if !isStored || options.qos == 0 { draft.liveShards |= 1 << UInt64(place.shard) }
                }
            case .group(let group):
                let snapshot = GroupSnapshot(group.takeUnretainedValue(), reachable: reachable)
                if !snapshot.isEmpty || snapshot.hasStored {
                    draft.groups.append(snapshot)
                } else {
                    draft.unreachable.groups.append((snapshot.group, snapshot.group.nodes))
                }
            case .nodes(let subscribers):
                let (nodes, stored) = subscribers._withUnsafeGuaranteedRef { ($0.nodes, $0.stored) }
                draft.remoteNodes |= nodes & reachable
                draft.liveNodes |= nodes & reachable & ~stored
                draft.unreachable.subscribed |= nodes & ~reachable & ~stored
            case .stored(let qos): draft.addStored(qos: qos)
            case .rule(let rule): matches.rules.add(rule)
            case .check(let check): matches.checks.add(check)
            }
        }
        matches.rules.finish(isSystemTopic: topic.starts(with: "$SYS/".utf8))
        matches.checks.finish(isSystemTopic: false)
    }

    /// Each session once.
    func sessions(matching topic: Bytes) -> [Session] {
        var sessions: [Session] = []
        var seen: Set<ObjectIdentifier> = []
        index.match(topic) { element in
            guard case .session(let unretained, _) = element.pointee.target else { return }
            let session = unretained.takeUnretainedValue()
            if seen.insert(ObjectIdentifier(session)).inserted { sessions.append(session) }
        }
        return sessions
    }

    func group(_ key: SharedFilter) -> SharedGroup? { groups[key] }

    func group(number: UInt32) -> SharedGroup? { groupsByNumber[number] }

    /// A filter counts as one topic, unless only rules and payload checks have it.
    var counts: (topics: Int, subscriptions: Int, shared: Int) {
        let onlyOfRules = ruleFilters.count { filter, rules in withBytes(filter) { index.count(filter: $0) } == rules }
        return (index.filterCount - onlyOfRules, subscriptionCount, sharedSubscriptionCount)
    }

    var routes: [(filter: String, nodes: UInt64, isHere: Bool)] {
        var routes: [(filter: String, nodes: UInt64, isHere: Bool)] = []
        index.forEach { filter, elements in
            let text = String(decoding: filter, as: UTF8.self)
            var (nodes, isHere): (UInt64, Bool) = (0, false)
            for element in elements {
                switch element.target {
                case .session: isHere = true
                case .nodes(let subscribers): nodes |= subscribers.takeUnretainedValue().nodes
                case .group(let unretained):
                    let group = unretained.takeUnretainedValue()
                    routes.append(("$share/\(group.key.group)/\(text)", group.nodes, !group.members.isEmpty))
                case .rule, .check, .stored: break
                }
            }
            if nodes != 0 || isHere { routes.append((text, nodes, isHere)) }
        }
        return routes
    }

    // MARK: Writing

    func advanceEpoch() -> UInt64 {
        epoch += 1
        return epoch
    }

    func add(_ subscription: Subscription, filter: Bytes) {
        subscriptionCount += 1
        guard let key = subscription.shared else {
            let target = Element.Target.session(.passUnretained(subscription.session), subscription.options)
            return index.insert(Element(target: target, owner: subscription), filter: filter)
        }
        sharedSubscriptionCount += 1
        let group = makeGroup(key, filter: filter)
        group.members.append(subscription)
        subscription.sharedGroup.store(group.number, ordering: .relaxed)
    }

    func remove(_ subscription: Subscription, filter: Bytes) {
        guard let key = subscription.shared else {
            subscriptionCount -= index.remove(filter: filter) { $0.owner === subscription }
            return
        }
        guard let group = groups[key], let position = group.members.firstIndex(where: { $0 === subscription }) else {
            return
        }
        group.members.remove(at: position)
        subscriptionCount -= 1
        sharedSubscriptionCount -= 1
        removeIfEmpty(group, filter: filter)
    }

    func replaceRules(removed: [InstalledRule], added: [InstalledRule]) {
        for rule in removed { remove(rule, from: rule.filters) }
        for rule in added { insert(Element(target: .rule(.passUnretained(rule)), owner: rule), at: rule.filters) }
    }

    func replaceChecks(with added: [InstalledCheck]) {
        for check in exchange(&checks, with: added) { remove(check, from: check.filters) }
        for check in added { insert(Element(target: .check(.passUnretained(check)), owner: check), at: check.filters) }
    }

    /// For a rule or a check, like the next.
    private func insert(_ element: Element, at filters: [String]) {
        for filter in filters {
            withBytes(filter) { index.insert(element, filter: $0) }
            ruleFilters[filter, default: 0] += 1
        }
    }

    private func remove(_ owner: AnyObject, from filters: [String]) {
        for filter in filters {
            let count = withBytes(filter) { index.remove(filter: $0) { $0.owner === owner } }
            let left = ruleFilters[filter, default: 0] - count
            ruleFilters[filter] = left > 0 ? left : nil
        }
    }

    /// Records another node's subscribers of a filter.
    /// - Parameter name: of their shared group; empty for plain subscriptions.
    /// - Returns: whether that node had subscribers there before.
    func set(_ filter: Bytes, group name: Bytes, on node: RemoteNode, to value: RouteValue?) -> Bool {
        guard !name.isEmpty else { return set(filter, onSlot: node.slot, to: value) }
        let key = SharedFilter(
            group: String(decoding: name, as: UTF8.self), filter: String(decoding: filter, as: UTF8.self))
        guard value != nil || groups[key] != nil else { return false }
        let group = makeGroup(key, filter: filter)
        let wasThere = group.remote.contains { $0.slot == node.slot }
        group.set(node, to: value)
        removeIfEmpty(group, filter: filter)
        return wasThere
    }

    /// Records that some persistent session has a filter, or that none has.
    func setStored(_ key: FilterKey, filter: Bytes, isPresent: Bool) {
        guard key.group.isEmpty else {
            let group = makeGroup(SharedFilter(group: key.group, filter: key.filter), filter: filter)
            // Members with QoS 0 get their messages live.
            if key.qos > 0 { group.hasStored = isPresent }
            return removeIfEmpty(group, filter: filter)
        }
        guard !isPresent else {
            return index.insert(Element(target: .stored(qos: key.qos), owner: nil), filter: filter)
        }
        index.remove(filter: filter) { if case .stored(key.qos) = $0.target { true } else { false } }
    }

    private func set(_ filter: Bytes, onSlot slot: Int, to value: RouteValue?) -> Bool {
        var found: RemoteSubscribers?
        for element in index.elements(filter: filter) {
            if case .nodes(let subscribers) = element.target { found = subscribers.takeUnretainedValue() }
        }
        guard found != nil || value != nil else { return false }
        let subscribers = found ?? RemoteSubscribers()
        let wasThere = subscribers.nodes & 1 << UInt64(slot) != 0
        subscribers.set(slot, to: value)
        if found == nil {
            index.insert(Element(target: .nodes(.passUnretained(subscribers)), owner: subscribers), filter: filter)
        }
        if subscribers.nodes == 0 { index.remove(filter: filter) { $0.owner === subscribers } }
        return wasThere
    }

    /// Returns the existing group, if there is one.
    private func makeGroup(_ key: SharedFilter, filter: Bytes) -> SharedGroup {
        if let group = groups[key] { return group }
        repeat { lastGroupNumber &+= 1 } while lastGroupNumber == 0 || groupsByNumber[lastGroupNumber] != nil
        let group = SharedGroup(key: key, number: lastGroupNumber)
        groups[key] = group
        groupsByNumber[group.number] = group
        index.insert(Element(target: .group(.passUnretained(group)), owner: group), filter: filter)
        return group
    }

    /// Forgets a group that has no members on any node.
    private func removeIfEmpty(_ group: SharedGroup, filter: Bytes) {
        guard group.members.isEmpty, group.remote.isEmpty, !group.hasStored else { return }
        group.isGone.store(true, ordering: .relaxed)
        groups[group.key] = nil
        groupsByNumber[group.number] = nil
        index.remove(filter: filter) { $0.owner === group }
    }
}
