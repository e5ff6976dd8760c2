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

extension ClusterNode {
    /// What the last run knew; before the state is read, which may know less.
    func recallMembers() {
        guard let bytes = storage.readMembers() else { return }
        do throws(MetaFormatError) { tellMesh(try KnownMembers(decoding: bytes)) } catch {
            logger.warning("The list of the cluster's members is damaged.", metadata: ["error": "\(error)"])
        }
    }

    /// Links to these from now on, also after a restart.
    func noteMembers(_ state: MetaState) {
        guard let known = tellMesh(KnownMembers(state)), state.clusterID != 0 else { return }
        do throws(ClusterStorageError) { try storage.writeMembers(known.encoded) } catch {
            // The folder is being set aside for a join, which writes the list once more when it is done.
            guard !current.withLock({ $0.isBusy }) else { return }
            logger.warning(
                "The list of the cluster's members could not be written.", metadata: ["error": "\(error)"])
        }
    }

    /// - Returns: what the mesh has been told; nil for what is older than what it knows.
    @discardableResult
    private func tellMesh(_ known: KnownMembers) -> KnownMembers? {
        current.withLock { current in
            guard known.sequence >= current.membersAsOf else { return nil }
            current.membersAsOf = known.sequence
            var told = known
            // Who joins goes through the cluster's history from its beginning. What it keeps for a member ends with that one's
            // membership, so nobody is given up before it has come to the present.
            if !current.identity.joining.isEmpty {
                told.members += current.linked.filter { former in !known.members.contains { $0.name == former.name } }
            }
            current.linked = told.members.filter { $0.name != options.name }
            mesh.setMembers(current.linked, removed: Set(known.removed), asOf: known.sequence)
            return told
        }
    }
}
