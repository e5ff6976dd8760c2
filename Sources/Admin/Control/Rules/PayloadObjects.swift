import ConfigSchema
import Membership
import RuleFiles

/// What the schemas, payload declarations and validations of one owner need from the cluster's other owners.
enum PayloadObjects {
    /// The topics of the active declarations that a node's new files must not overlap.
    ///
    /// Those that its files have had are left out. Other nodes' copies keep a renamed declaration active until the last node
    /// has the new files, and so no node could be the first.
    static func claims(against sources: [SourceFile], of node: String, in state: MetaState) -> TopicClaims {
        guard state.rules.objects.contains(where: { ResourceKind(id: $0.key) == .payload && $0.value.owner != node })
        else {
            return TopicClaims()
        }
        let previous = state.rules.bundles[node].map { SubmittedRuleFiles($0, in: state) }
        let former = previous.map { $0.notes.removed.union($0.objects.keys) } ?? []
        return claims(against: sources, in: state) { $0.owner != node && !former.contains($0.object.id) }
    }

    /// The topics of the chosen active declarations. They do not count against a declaration of the sources that is active as
    /// it is written, so unchanged files stay valid while other nodes rename it.
    static func claims(against sources: [SourceFile], in state: MetaState, of isChosen: (OwnedRuleObject) -> Bool)
        -> TopicClaims
    {
        let chosen = state.rules.objects.values.filter { ResourceKind(id: $0.object.id) == .payload && isChosen($0) }
        guard !chosen.isEmpty else { return TopicClaims() }
        let unchanged = RuleIndex.entries(sources).filter { state.rules.objects[$0.id]?.object.hash == $0.hash }
        var claims = TopicClaims(exempting: Set(unchanged.map(\.id)))
        for (owner, objects) in Dictionary(grouping: chosen, by: \.owner).sorted(by: { $0.key < $1.key }) {
            guard let bundle = state.rules.bundles[owner] else { continue }
            claims.add(
                Set(objects.map(\.object.id)), in: SubmittedRuleFiles.sources(of: bundle, in: state),
                of: owner == RuleOwner.applied ? "the applied files" : owner)
        }
        return claims
    }
}
