import Membership
import Mesh

/// Keeps objects active whose files are on no member. Pure. [ADR-0063]
///
/// A node's lost files move to an owner that no member is named after. Nodes of all versions treat that owner as a former
/// member: its objects run until a node's files or `sluice rules apply` take them over.
enum OrphanedRules {
    private static let mark = " (lost files "

    static func isOwner(_ owner: String) -> Bool { owner.contains(mark) }

    /// Moves the active objects of the node's committed files that its next submission lacks. Other nodes' copies do not
    /// count, since those nodes may be losing their files at the same moment.
    /// - Returns: nil if there are none.
    static func preserving(of node: String, before next: [RuleObject], in cluster: MetaState) -> RuleCommit? {
        guard let bundle = cluster.rules.bundles[node] else { return nil }
        let held = Set(next.filter(cluster.isActive).map(\.id))
        let lost = bundle.objects.filter { cluster.isActive($0) && !held.contains($0.id) }
        guard !lost.isEmpty else { return nil }
        let hash = SubmittedRuleFiles.hash(SubmittedRuleFiles.sources(of: bundle, in: cluster))
        // An owner has at most 256 bytes.
        let owner = String(decoding: node.utf8.prefix(200), as: UTF8.self) + mark + metaHex(hash).suffix(8) + ")"
        let earlier = cluster.rules.bundles[owner]?.objects.filter { cluster.isActive($0) && !lost.contains($0) } ?? []
        return RuleCommit(
            owner: owner, files: cluster.files(of: node).filter { $0.path != RuleBundleNotes.path },
            objects: earlier + lost, expected: cluster.rules.number, by: node)
    }

    /// Withdraws the copies that would keep an object active after the node has deleted it: those among lost
    /// files, and those of the removed core node from which it took the object. A stopped replicant's copies stay.
    /// - Parameter before: the active objects before the node's submission.
    static func releasing(to node: String, from before: [String: OwnedRuleObject], in cluster: MetaState)
        -> [RuleCommit]
    {
        let held = Set(cluster.rules.bundles[node]?.objects.filter(cluster.isActive).map(\.id) ?? [])
        return cluster.rules.bundles.sorted { $0.key < $1.key }.compactMap { owner, bundle in
            guard owner != node, RuleOwner.isNode(owner), !cluster.isMember(owner), cluster.offers[owner] == nil else {
                return nil
            }
            let taken = held.intersection(bundle.objects.map(\.id)).filter {
                isOwner(owner) || before[$0]?.owner == owner && cluster.rules.objects[$0]?.owner == node
            }
            guard !taken.isEmpty else { return nil }
            let objects = bundle.objects.filter { !taken.contains($0.id) }
            var files = cluster.files(of: owner)
            if isOwner(owner) {
                if !objects.contains(where: cluster.isActive) { files = [] }
            } else {
                // If that node returns, its unchanged files must not undo later changes.
                var notes = RuleBundleNotes(parsing: files.first { $0.path == RuleBundleNotes.path }?.bytes)
                notes.outdated.formUnion(taken)
                files = notes.added(to: files.filter { $0.path != RuleBundleNotes.path })
            }
            return RuleCommit(
                owner: owner, files: files, objects: files.isEmpty ? [] : objects.filter(cluster.isActive),
                expected: cluster.rules.number, by: node)
        }
    }
}

extension MetaState {
    /// Whether this version of the object runs, whoever owns it.
    func isActive(_ object: RuleObject) -> Bool { rules.objects[object.id]?.object.hash == object.hash }
}
