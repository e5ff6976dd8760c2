import Mesh

/// Who the members are, as of which command, in a file of its own: the state itself is on disk only some time after a change, and a node
/// that starts without its latest members finds nobody who could tell it more.
struct KnownMembers: Sendable, Equatable {
    var sequence: UInt64
    var members: [ClusterMember]
    var removed: [UInt64]

    init(_ state: MetaState) {
        sequence = state.sequence
        members = state.members.values.sorted { $0.name < $1.name }
        removed = state.removed.map(\.id)
    }

    /// Of a node that begins to join: whom it has known so far. Anybody of the cluster knows more.
    init(former: [ClusterMember]) { (sequence, members, removed) = (0, former, []) }

    var encoded: [UInt8] {
        var writer = MetaWriter()
        writer.number(sequence)
        writer.list(members) { $0.member($1) }
        writer.list(removed) { $0.number($1) }
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) throws(MetaFormatError) {
        var reader = MetaReader(bytes)
        sequence = try reader.number()
        members = try reader.list(limit: MetaLimits.members) { reader throws(MetaFormatError) in try reader.member() }
        removed = try reader.list(limit: MetaLimits.removed) { reader throws(MetaFormatError) in try reader.number() }
    }
}
