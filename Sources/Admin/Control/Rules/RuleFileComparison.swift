import Membership
import RuleFiles

/// Compares one node's rule files with the active rules and with the files of the other members. Pure.
struct RuleFileComparison {
    private let node: String
    private let cluster: MetaState
    /// This node's committed files, even if a rollback has restored them.
    let previous: SubmittedRuleFiles?
    /// The committed files of the other members, except those that are not what the member submitted last.
    private let others: [(node: String, files: SubmittedRuleFiles)]

    /// - Parameter submitted: by node.
    init(node: String, cluster: MetaState, submitted: [String: SubmittedRuleFiles]) {
        self.node = node
        self.cluster = cluster
        previous = submitted[node]
        others = submitted.filter { $0.key != node && cluster.offers[$0.key] == $0.value.hash }
            .sorted { $0.key < $1.key }.map { (node: $0.key, files: $0.value) }
    }

    /// This node's committed files; nil if they are not what it submitted last.
    var current: SubmittedRuleFiles? { previous?.hash == cluster.offers[node] ? previous : nil }

    // MARK: What to submit

    /// What a node's bundle has besides its rule files.
    struct Submission {
        var objects: [RuleObject]
        var notes = RuleBundleNotes()
    }

    enum Occasion {
        /// The files are those that were submitted last.
        case resubmission
        /// May replace the objects of former members.
        case filesChanged
        /// `sluice ctl rules reload`: also submits outdated copies.
        case reloadCommand
    }

    /// Holds back the objects that conflict with another owner's active version, and outdated copies.
    /// - Parameters:
    ///   - own: the objects in this node's files.
    ///   - areNew: whether they came with a new installation, and so may be older than the cluster's rules.
    ///   - unfamiliar: the ids of those that this installation has not had, whose files may come from a backup.
    func submission(of own: [RuleObject], on occasion: Occasion, areNew: Bool = false, unfamiliar: Set<String> = [])
        -> Submission
    {
        let stale = own.filter { (areNew || unfamiliar.contains($0.id) && isSuperseded($0)) && mayBeStale($0) }
        let outdated = outdated(among: own).union(stale.map(\.id))
        let objects = own.filter {
            !conflicts($0, on: occasion) && (occasion == .reloadCommand || !outdated.contains($0.id))
        }
        let hadActive = previous?.objects.values.filter(isActive).map(\.id) ?? []
        let removed = (previous?.notes.removed ?? []).union(hadActive).subtracting(own.map(\.id))
        let notes = RuleBundleNotes(
            removed: activeElsewhere(removed), outdated: outdated.subtracting(objects.map(\.id)))
        return Submission(objects: objects, notes: notes)
    }

    /// Whether unchanged files must be submitted again: a conflict has ended, or a removed object is gone everywhere.
    var needsResubmission: Bool {
        guard let current else { return false }
        let next = submission(of: Array(current.objects.values), on: .resubmission)
        return !listed.isSuperset(of: next.objects.map(\.id)) || next.notes.removed != current.notes.removed
    }

    /// The objects in this node's committed files that were left out of the bundle and are not active.
    var heldBack: [RuleObject] {
        let listed = listed
        return (current?.objects.values.filter { !listed.contains($0.id) && !isActive($0) } ?? [])
            .sorted { $0.id < $1.id }
    }

    private var listed: Set<String> { Set(cluster.rules.bundles[node]?.objects.map(\.id) ?? []) }

    private func isActive(_ object: RuleObject) -> Bool { cluster.isActive(object) }

    private func conflicts(_ object: RuleObject, on occasion: Occasion) -> Bool {
        guard let owner = cluster.rules.objects[object.id]?.owner, owner != node, !isActive(object) else {
            return false
        }
        return !RuleOwner.isNode(owner) || cluster.isMember(owner) || occasion == .resubmission
    }

    /// Unchanged copies of objects that another node has since changed or removed. They must not undo that.
    /// A removed action or connector may return: it does nothing by itself, and this node's rules may need it.
    private func outdated(among own: [RuleObject]) -> Set<String> {
        guard let previous else { return [] }
        let onceActive = listed.union(previous.notes.outdated)
        let outdated = own.filter { object in
            let owner = cluster.rules.objects[object.id]?.owner
            return onceActive.contains(object.id) && previous.objects[object.id]?.hash == object.hash
                && !isActive(object) && owner != node
                && (owner.map(RuleOwner.isNode) ?? RuleIndex.actsAlone(id: object.id))
        }
        return Set(outdated.map(\.id))
    }

    /// Whether this version was active earlier. The node's own objects do not count: holding one back would delete it.
    private func isSuperseded(_ object: RuleObject) -> Bool {
        cluster.rules.objects[object.id]?.owner != node
            && cluster.history.contains { $0.objects[object.id]?.object.hash == object.hash }
    }

    /// Whether it would replace a version that no other member protects, or bring back what was deleted from this node's name or from lost files.
    private func mayBeStale(_ object: RuleObject) -> Bool {
        guard let owner = cluster.rules.objects[object.id]?.owner else {
            return RuleIndex.actsAlone(id: object.id)
                && cluster.history.contains { generation in
                    generation.objects[object.id].map { OrphanedRules.isOwner($0.owner) } == true
                        || generation.bundles[node]?.objects.contains { $0.id == object.id } == true
                }
        }
        return !isActive(object) && (owner == node || RuleOwner.isNode(owner) && !cluster.isMember(owner))
    }

    /// The ids that other nodes' files keep active, including the files of former members.
    private func activeElsewhere(_ ids: Set<String>) -> Set<String> {
        guard !ids.isEmpty else { return [] }
        let copies = cluster.rules.bundles.filter { $0.key != node }.values.flatMap(\.objects).filter(isActive)
        return ids.intersection(copies.map(\.id)).filter {
            cluster.rules.objects[$0].map { RuleOwner.isNode($0.owner) } ?? true
        }
    }

    // MARK: What to report

    /// The differences that concern this node, those in its own files first.
    /// - Parameter own: the objects in its files.
    func drift(of own: [RuleObject]) -> [RuleDrift] {
        let removed = (current?.notes.removed ?? []).sorted().compactMap(removal)
        return own.filter { !isActive($0) }.map(difference) + removed + own.compactMap(differenceElsewhere)
    }

    /// For an object of this node that is not the active version.
    func difference(_ object: RuleObject) -> RuleDrift {
        let active = cluster.rules.objects[object.id]
        let kind: RuleDrift.Kind =
            switch active {
            case nil: .inactive
            case let active? where active.owner.isEmpty: .ownedByCluster
            case let active? where active.owner == RuleOwner.api: .ownedByAPI
            case let active? where active.owner == node: .rolledBack(generation: cluster.rules.number)
            case let active? where cluster.isMember(active.owner): .ownedByMember(active)
            case let active?: .ownedByFormerMember(active)
            }
        return RuleDrift(node: node, object: object, activeHash: active?.object.hash, kind: kind)
    }

    private func removal(_ id: String) -> RuleDrift? {
        guard let active = cluster.rules.objects[id], RuleOwner.isNode(active.owner) else { return nil }
        let holders = others.filter { $0.files.objects[id] != nil }.map(\.node)
        return RuleDrift(
            node: node, object: active.object, activeHash: active.object.hash,
            kind: .removedHere(owner: active.owner, holders: holders))
    }

    private func differenceElsewhere(_ object: RuleObject) -> RuleDrift? {
        guard let active = cluster.rules.objects[object.id], isActive(object), RuleOwner.isNode(active.owner) else {
            return nil
        }
        let differing = others.filter { ($0.files.objects[object.id]?.hash ?? object.hash) != object.hash }.map(\.node)
        let removing = others.filter { $0.files.notes.removed.contains(object.id) }.map(\.node)
        guard !differing.isEmpty || !removing.isEmpty else { return nil }
        return RuleDrift(
            node: node, object: object, activeHash: object.hash,
            kind: differing.isEmpty ? .removedOn(removing) : .differsOn(differing, owner: active.owner))
    }
}
