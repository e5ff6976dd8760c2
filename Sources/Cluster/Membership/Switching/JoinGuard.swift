import Consensus
import Synchronization

/// Refuses a join that would abandon other members, or data that only this node has. Thread-safe.
final class JoinGuard: Sendable {
    typealias Holding = @Sendable (_ cluster: UInt64?) -> String?

    /// Marks the rules and settings that a node has copied from the cluster that it left. The cluster's id follows.
    static let copyNote = "kept from the cluster "

    private struct SessionSource {
        var read: @Sendable () -> SharedSessions? = { SharedSessions(lastDataSequence: 0, term: 0) }
    }

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let exclusions: ExclusionHandler
    private let holdings = Mutex<[Holding]>([])
    private let sessions = Mutex(SessionSource())

    init(
        _ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, members: MemberDirectory,
        exclusions: ExclusionHandler
    ) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.members = members
        self.exclusions = exclusions
    }

    func add(_ holding: @escaping Holding) { holdings.withLock { $0.append(holding) } }

    func describeSessions(_ read: @escaping @Sendable () -> SharedSessions?) { sessions.withLock { $0.read = read } }

    /// What cannot be read counts as data that no other core has.
    private var sharedSessions: SharedSessions {
        sessions.withLock { $0 }.read() ?? SharedSessions(lastDataSequence: .max, term: .max)
    }

    /// A core that a recovery has left out would drop its sessions by a leave, and only a join can tell whether the cluster has them.
    func checkLeave() throws(MetaFailure) {
        guard phase.exclusion == .oldEpoch, sharedSessions.lastDataSequence != 0 else { return }
        throw .conflict(
            reason:
                "\(context.name) was left out by a recovery, and may have messages that the recovered cluster lacks",
            next:
                "sluice ctl cluster join <Node> compares them; to drop its sessions, run sluice ctl cluster leave --discard"
        )
    }

    /// - Parameter offer: of the cluster to be joined; nil while it is not known.
    func check(joining offer: MembershipReply.Cluster?, discards: Bool) throws(MetaFailure) {
        let (current, cluster) = (phase.current, offer?.id)
        if let offer, offer.id == current.identity.clusterID, offer.epoch > current.identity.epoch {
            return try checkRecovery(offer.recoveries, discards: discards)
        }
        // A removed node has nothing that its own cluster lacks.
        if current.exclusion != nil, cluster == nil || cluster == current.identity.clusterID { return }
        if current.exclusion == nil { try checkAlone(discards: discards) }
        guard !discards else { return }
        let state = context.store.state
        let isCopy = Self.origin(of: state).map { cluster == nil || $0 == cluster } ?? false
        var held: [String] = []
        // Rules from files are still in those files, and so are those of a seed.
        let seeded = (state.history + [state.rules]).first { $0.by == RuleCommit.seedAuthor }?.number
        if !isCopy,
            state.rules.objects.values.contains(where: { !RuleOwner.isNode($0.owner) && $0.generation != seeded })
        {
            held.append("rules that were applied by a command")
        }
        if !isCopy, state.settings?.isEmpty == false { held.append("settings") }
        if sharedSessions.lastDataSequence != 0 { held.append("the sessions of its former cluster") }
        held += holdings.withLock { $0 }.compactMap { $0(cluster) }
        guard !held.isEmpty else { return }
        throw .conflict(
            reason: "\(context.name) holds \(held.joined(separator: "; ")), which the cluster would not receive",
            next:
                "save the output of sluice rules export, sluice ctl conf shared and sluice ctl users export; access rules and bans that the cluster lacks must be added again; then run sluice ctl cluster join … --discard"
        )
    }

    /// The cluster was recovered without this node, which may have been ahead, or may have served on with other such cores.
    private func checkRecovery(_ recoveries: [RecoveryPoint], discards: Bool) throws(MetaFailure) {
        guard !discards, context.options.role == .core else { return }
        let (state, own) = (context.store.state, sharedSessions)
        // Releases up to 0.3 have not recorded their recoveries, so after those no data is known to be shared.
        let shared = RecoveryPoint.sharedHistory(
            epoch: phase.identity.epoch, term: own.term, own: state.recoveries, cluster: recoveries)
        // The recovered core's last change may be one that the others have replaced.
        let differs =
            shared.map { $0.missed.changeCount == state.changeCount && $0.missed.contentHash != state.contentHash }
            ?? false
        var held: [String] = []
        if own.lastDataSequence > shared?.sequence ?? 0 { held.append("acknowledged messages or subscriptions") }
        if differs || state.changeCount > shared?.changeCount ?? 0 {
            held.append("changes of rules, users or settings")
        }
        guard !held.isEmpty else { return }
        let cause = shared == nil ? "; it has no record of the recovery to compare them with" : ""
        throw .conflict(
            reason:
                "\(context.name) has \(held.joined(separator: ", and ")) that the recovered cluster may lack\(cause)",
            next: "to drop them, run sluice ctl cluster join … --discard. To keep them and drop what the other cluster "
                + "has instead, stop this node, run sluice ctl cluster recover --keep \(context.name) --live, and join the others to it"
        )
    }

    private func checkAlone(discards: Bool) throws(MetaFailure) {
        let (others, name, status) = (members.others.sorted(), context.name, engine.status)
        // Nobody can remove a replicant whose cores are lost, or a core whose members are in another cluster.
        let isAbandoned =
            context.options.role == .replicant && context.linkedCore == nil
            || exclusions.refusalByMember?.refusal.endsMembership ?? false
        guard !others.isEmpty, !(discards && isAbandoned) else { return }
        let recover = "stop \(name) and run sluice ctl cluster recover --keep \(name)"
        let discard = "sluice ctl cluster join … --discard, which abandons that cluster"
        let next =
            if isAbandoned {
                status == nil
                    ? discard
                    : "if the others have lost their data, \(recover); if they have the data to keep: \(discard)"
            } else if let status, status.leader == nil {
                "start those nodes; if one has a new address, run sluice ctl cluster join <Address> to reconnect to it; "
                    + "if they are permanently lost, \(recover)"
            } else if status?.members.map(\.id) == [phase.identity.id] {
                // As after a recovery: it may not leave, since the rules would go with it.
                "\(others.map { "sluice ctl cluster force-leave \($0)" }.joined(separator: ", ")), then join again"
            } else {
                "sluice ctl cluster leave, then join again"
            }
        throw .conflict(reason: "\(name) is in a cluster with \(others.joined(separator: ", "))", next: next)
    }

    /// The cluster that the node has left, if the rules and settings are an unchanged copy of that one's. The node's own
    /// rule files do not count, since it brings them along.
    private static func origin(of state: MetaState) -> UInt64? {
        func owned(_ generation: RuleGeneration) -> [String: UInt64] {
            generation.objects.filter { !RuleOwner.isNode($0.value.owner) }.mapValues(\.object.hash)
        }
        func cluster(_ note: String) -> UInt64? {
            note.hasPrefix(copyNote) ? UInt64(note.dropFirst(copyNote.count), radix: 16) : nil
        }
        let settings = state.settings ?? [:]
        let isUnchanged = state.configurationVersion == UInt64(state.configuration.count)
        let settingsOrigin = isUnchanged ? state.settingsNote.flatMap(cluster) : nil
        guard settings.isEmpty || settingsOrigin != nil else { return nil }
        guard let copied = (state.history + [state.rules]).last(where: { cluster($0.note) != nil }) else {
            return owned(state.rules).isEmpty ? settingsOrigin : nil
        }
        guard owned(copied) == owned(state.rules), let rulesOrigin = cluster(copied.note) else { return nil }
        return settings.isEmpty || settingsOrigin == rulesOrigin ? rulesOrigin : nil
    }
}
