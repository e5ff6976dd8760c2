import Broker
import Membership
import Mesh
import Problems

/// A rule, action or connector on which a node's files disagree with the active rules or with other nodes' files.
struct RuleDrift {
    enum Kind {
        /// The node's files define it, and the cluster has no object of that name.
        case inactive
        /// The node owns it, and an earlier version is active.
        case rolledBack(generation: UInt64)
        case ownedByCluster
        case ownedByAPI
        case ownedByMember(OwnedRuleObject)
        case ownedByFormerMember(OwnedRuleObject)
        /// The node has removed it, and it is still active. `holders` are the members whose files define it.
        case removedHere(owner: String, holders: [String])
        /// The node's version is active, and these nodes have another.
        case differsOn([String], owner: String)
        /// The node's version is active, and these nodes have removed theirs.
        case removedOn([String])
    }

    /// The node that reports it.
    let node: String
    /// The node's version, or the active one if the node has removed its own.
    let object: RuleObject
    let activeHash: UInt64?
    let kind: Kind

    var reason: String {
        let subject = "\(object.id) in \(object.origin) on \(node)"
        return switch kind {
        case .inactive: "\(subject) is not active: the cluster has no object of that name"
        case .rolledBack(let generation): "\(subject) is not active: generation \(generation) has an earlier version"
        case .ownedByCluster: "\(subject) differs from the active version, which the cluster owns"
        case .ownedByAPI: "\(subject) differs from the active version, which was created through the API"
        case .ownedByMember(let active), .ownedByFormerMember(let active):
            "\(subject) differs from the active version in the files of \(active.owner) (\(active.object.origin))"
        case .removedHere(let owner, _):
            "\(object.id) was removed on \(node) but is still active from the files of \(owner) (\(object.origin))"
        case .differsOn(let nodes, _): "\(subject) is active, but the files of \(Self.list(nodes)) have another version"
        case .removedOn(let nodes): "\(subject) is still active, but was removed on \(Self.list(nodes))"
        }
    }

    var nextStep: String {
        switch kind {
        case .ownedByFormerMember:
            "get the active version with sluice rules export --to FOLDER --overwrite, "
                + "or activate this one with sluice ctl rules reload"
        case .inactive, .rolledBack:
            "update or remove it in the file, or activate it with sluice ctl rules reload"
        case .ownedByCluster: "remove it from the file, or change it with sluice rules apply"
        case .ownedByAPI: "remove it from the file, or delete it through the API"
        case .ownedByMember(let active):
            "copy \(files) from \(active.owner), or make the same change there"
        case .removedHere(_, let holders) where holders.isEmpty:
            "remove it with sluice rules apply --prune; \(Self.keep(on: node))"
        case .removedHere(_, let holders): "remove it on \(Self.list(holders)) too; \(Self.keep(on: node))"
        case .differsOn(let nodes, let owner):
            "copy \(files) to \(Self.list(nodes)), or make their change on \(owner), which owns it"
        case .removedOn(let nodes): "remove it on \(node) too; \(Self.keep(on: Self.list(nodes)))"
        }
    }

    /// The difference may lie in a file that the rule file names.
    private var files: String {
        if object.id.hasPrefix("schema:") { return "the file, the schema's file and its imports" }
        return object.id.hasPrefix("table:") ? "the file and the table's file" : "the file"
    }

    /// Raises or updates the `rules_drift` alarm.
    /// - Parameter ids: of all objects that differ, this one first.
    func raise(in alarms: AlarmTable, among ids: [String]) {
        let difference: RuleDifference = (
            node: node, objects: ids, file: object.origin, hash: metaHex(object.hash),
            activeHash: activeHash.map(metaHex),
            reason: reason, next: nextStep
        )
        alarms.activate(Alarms.rules.drift(difference))
    }

    private static func keep(on nodes: String) -> String {
        "to keep it, restore the file on \(nodes) or run sluice ctl alarms deactivate \(Alarms.rules.drift.name) there"
    }

    private static func list(_ nodes: [String]) -> String { nodes.joined(separator: ", ") }
}
