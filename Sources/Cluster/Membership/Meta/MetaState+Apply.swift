import Cryptography
import Mesh

extension BlobID {
    package init(of content: [UInt8]) {
        self.init(digest: HashFunction.sha256.hash(content))
    }
}

/// The rules by which commands change the state. Pure: what comes out depends on the state and the command alone.
extension MetaState {
    package mutating func apply(_ command: MetaCommand) -> (answer: MetaAnswer, change: MetaChange) {
        switch command {
        case .found(let id, let name): found(id, name)
        case .putMember(let member): put(member)
        case .removeMember(let name, let id, let time): remove(name, id, time)
        case .replaceMember(let id, let member, let time): replace(id, by: member, time)
        case .raiseFeatureLevel(let level): raise(featureLevel: level)
        case .raiseEpoch(let epoch): raise(epoch: epoch)
        case .stage(let blob, let offset, let total, let bytes): stage(blob, Int(offset), Int(total), bytes)
        case .applyRules(let change): apply(change)
        case .rollbackRules(let generation, let expected, let time, let by):
            rollBack(to: generation, expected, time, by)
        case .configure(let key, let value): configure([SettingChange(key: key, value: value)])
        case .configureAll(let changes): configure(changes)
        case .changeTable(let name, let changes, let expected): change(name, changes, expected)
        case .barrier: (done, [])
        case .setSessionFounder(let founder, let expected): setSessionFounder(founder, expected)
        case .setDeparture(let departure, let id): setDeparture(departure, id)
        case .finishDeparture(let id, let time): finishDeparture(id, time)
        case .recordRecovery(let end): recordRecovery(end)
        }
    }

    var done: MetaAnswer { .done(generation: rules.number) }
    var unchanged: MetaAnswer { .unchanged(generation: rules.number) }

    // MARK: Membership

    /// Also gives a cluster of one another name.
    private mutating func found(_ id: UInt64, _ name: String) -> (MetaAnswer, MetaChange) {
        if clusterID == id, members.count == 1, clusterName != name {
            clusterName = name
            return (done, .members)
        }
        guard clusterID == 0, id != 0 else { return (unchanged, []) }
        clusterID = id
        clusterName = name
        epoch = max(epoch, 1)
        return (done, .members)
    }

    private mutating func put(_ member: ClusterMember) -> (answer: MetaAnswer, change: MetaChange) {
        if let old = members[member.name], old == member { return (unchanged, []) }
        guard member.id != 0, !member.name.isEmpty else {
            return (.refused(reason: "a member needs a name and an id", next: "report this as a defect"), [])
        }
        if let other = members.values.first(where: { $0.id == member.id && $0.name != member.name }) {
            if members.count == 1 { return rename(other, to: member) }
            return (
                .conflict(
                    reason: "\(other.name) has the same id as \(member.name)",
                    next: "a data directory was copied: start \(member.name) with an empty one"), []
            )
        }
        if let old = members[member.name], old.id != member.id {
            return (
                .conflict(
                    reason: "\(member.name) is a member with a different data directory",
                    next: "sluice ctl cluster force-leave \(member.name), then join again"), []
            )
        }
        if removed.contains(where: { $0.id == member.id }) {
            return (
                .refused(
                    reason: "\(member.name) has been removed", next: "join with a new data directory"), []
            )
        }
        guard members.count < MetaLimits.members || members[member.name] != nil else {
            return (
                .refused(
                    reason: "a cluster can have at most \(MetaLimits.members) nodes", next: "remove one first"), []
            )
        }
        members[member.name] = member
        return (done, .members)
    }

    /// The only member has another name: what belongs to its files goes with it.
    private mutating func rename(_ old: ClusterMember, to member: ClusterMember) -> (MetaAnswer, MetaChange) {
        members = [member.name: member]
        // Files may have been handed in under the new name already.
        let offer = offers.removeValue(forKey: old.name)
        offers[member.name] = offers[member.name] ?? offer
        // Where another node of that name has left its files, these stay whose they are: no member's, so that the node takes them over when
        // it hands them in.
        if rules.bundles[member.name] == nil, let bundle = rules.bundles.removeValue(forKey: old.name) {
            rules.bundles[member.name] = bundle
            for (id, object) in rules.objects where object.owner == old.name { rules.objects[id]?.owner = member.name }
        }
        return (done, [.members, .rules])
    }

    private mutating func remove(_ name: String, _ id: UInt64, _ time: UInt64) -> (MetaAnswer, MetaChange) {
        guard let member = members[name], member.id == id else {
            return (removed.contains { $0.id == id } ? unchanged : .notFound("\(name) is not a member"), [])
        }
        members[name] = nil
        departures[id] = nil
        removed.append(RemovedMember(name: name, id: id, time: time))
        if removed.count > MetaLimits.removed { removed.removeFirst(removed.count - MetaLimits.removed) }
        // The files of a core that comes back under this name are offered anew. Its rules stay. A replicant leaves at each
        // stop, and its unchanged files must not undo a rollback.
        if member.role == .core { offers[name] = nil }
        return (done, .members)
    }

    private mutating func replace(_ id: UInt64, by member: ClusterMember, _ time: UInt64) -> (MetaAnswer, MetaChange) {
        guard members[member.name] != member else { return (unchanged, []) }
        let before = self
        let (answer, change) = remove(member.name, id, time)
        guard change.contains(.members) else { return (answer, change) }
        let result = put(member)
        if !result.change.contains(.members) { self = before }
        return result
    }

    private mutating func setDeparture(_ departure: Departure?, _ id: UInt64) -> (MetaAnswer, MetaChange) {
        guard members.values.contains(where: { $0.id == id }), departures[id] != departure else {
            return (unchanged, [])
        }
        departures[id] = departure
        return (done, .members)
    }

    private mutating func finishDeparture(_ id: UInt64, _ time: UInt64) -> (MetaAnswer, MetaChange) {
        guard let departure = departures[id], departure != .draining,
            let member = members.values.first(where: { $0.id == id })
        else { return (unchanged, []) }
        return remove(member.name, id, time)
    }

    private mutating func recordRecovery(_ end: SessionLogEnd) -> (MetaAnswer, MetaChange) {
        guard recoveries.last?.epoch != epoch else { return (unchanged, []) }
        recoveries.append(
            RecoveryPoint(epoch: epoch, sessions: end, changeCount: changeCount, contentHash: contentHash))
        recoveries = recoveries.suffix(MetaLimits.recoveries)
        return (done, [])
    }

    private mutating func raise(featureLevel level: UInt32) -> (MetaAnswer, MetaChange) {
        guard level > featureLevel else { return (unchanged, []) }
        if let older = members.values.filter({ $0.featureLevel < level }).map(\.name).min() {
            return (.refused(reason: "\(older) runs an older version", next: "upgrade it first"), [])
        }
        featureLevel = level
        return (done, .members)
    }

    private mutating func raise(epoch new: UInt64) -> (MetaAnswer, MetaChange) {
        guard new > epoch else { return (unchanged, []) }
        epoch = new
        // They were planned for the cores of before the recovery.
        departures = [:]
        return (done, .members)
    }

    private mutating func setSessionFounder(_ founder: UInt64, _ expected: UInt64) -> (MetaAnswer, MetaChange) {
        guard sessionFounder == expected else { return (unchanged, []) }
        sessionFounder = founder
        return (done, [])
    }

    // MARK: Configuration and tables

    private mutating func configure(_ changes: [SettingChange]) -> (MetaAnswer, MetaChange) {
        var changed = configuration
        for change in changes { changed[change.key] = change.value }
        if configuration == changed { return (unchanged, []) }
        guard changed.count <= max(configuration.count, MetaLimits.configuration) else {
            return (
                .refused(
                    reason: "at most \(MetaLimits.configuration) keys can be set for the cluster",
                    next: "remove some first"), []
            )
        }
        // One step for each key.
        configurationVersion += UInt64(changes.count { configuration[$0.key] != changed[$0.key] })
        configuration = changed
        return (done, .configuration)
    }

    private mutating func change(
        _ name: MetaTableName, _ changes: [TableChange], _ expected: UInt64?
    ) -> (MetaAnswer, MetaChange) {
        var table = tables[name] ?? MetaTable()
        if let expected, expected != table.version {
            return (.conflict(reason: "\(name) were changed concurrently", next: "try again"), [])
        }
        var isChanged = false
        for change in changes where table.set(change.key, change.value) { isChanged = true }
        guard isChanged else { return (unchanged, []) }
        let others = tables.reduce(0) { $0 + ($1.key == name ? 0 : $1.value.bytes) }
        guard table.entries.count <= MetaLimits.tableEntries, others + table.bytes <= MetaLimits.tableBytes else {
            return (
                .refused(
                    reason:
                        "a cluster is limited to \(MetaLimits.tableEntries) \(name), and to \(MetaLimits.tableBytes >> 20) MiB for all tables",
                    next: "remove some first"), []
            )
        }
        table.version += 1
        tables[name] = table
        return (done, .tables)
    }
}
