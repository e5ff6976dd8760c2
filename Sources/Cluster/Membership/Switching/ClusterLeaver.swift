import Mesh

/// Takes this node out of its cluster. It continues alone, a core with a copy of the rules and settings. Thread-safe; blocks.
struct ClusterLeaver: Sendable {
    let context: ClusterContext
    let phase: MembershipPhase
    let engine: MetaEngine
    let members: MemberDirectory
    let participation: Participation
    let client: MembershipClient
    let entry: ClusterEntry

    private var isCore: Bool { context.options.role == .core }

    /// - Parameter abandons: also ends a join of which nobody can tell the outcome.
    func leave(abandons: Bool) throws(MetaFailure) {
        let state = context.store.state
        guard phase.beginLeaving() else { throw .isBusy(context.name) }
        defer { phase.endLeaving() }
        guard phase.identity.joining.isEmpty else { return try abandonJoin(isForced: abandons) }
        if phase.exclusion == nil {
            guard !members.others.isEmpty else {
                throw .conflict(reason: "\(context.name) is not in a cluster", next: "nothing needs to be done")
            }
            try client.askToLeave()
        }
        phase.beginSwitching()
        defer { phase.endSwitching() }
        context.machine.beginMove()
        defer { context.machine.endMove() }
        do throws(ClusterStorageError) { try replaceDirectory() } catch { throw .storage(error) }
        if isCore { try adopt(state) }
    }

    /// After a start, completes a leave that the previous run has not. The node's rule files offer their rules themselves.
    func resume() {
        guard isCore, let copy = context.storage.readCopy(), !copy.isEmpty else { return }
        // It stopped as a replicant, and joins as a core.
        guard phase.identity.joining.isEmpty else { return deleteCopy() }
        context.background.async {
            do {
                var state = try MetaSnapshot(decoding: copy).state
                state.rules.bundles[context.name] = nil
                try adopt(state)
            } catch {
                context.logger.warning(
                    "Cannot copy the former cluster's rules and settings; retrying at the next start.",
                    metadata: ["error": "\(error)"])
            }
        }
    }

    private func replaceDirectory() throws(ClusterStorageError) {
        let copy = context.machine.encodeSnapshot().flatMap { $0 }
        engine.close()
        let folder = try context.storage.setAside()
        let (identity, _) = try context.storage.identity()
        // For a restart before its own cluster has the rules.
        if isCore { try context.storage.writeCopy(copy) }
        context.logger.notice("The node left its cluster.", metadata: ["cluster.folder": "\(folder)"])
        context.machine.reset()
        members.removeAll()
        if isCore { try participation.begin(identity, bootstraps: true) } else { participation.assume(identity) }
    }

    /// The other cluster has to confirm that this node is not a member, since it might count on its vote.
    private func abandonJoin(isForced: Bool) throws(MetaFailure) {
        let (isLinked, isExcluded) = (context.linkedCore != nil, phase.exclusion != nil)
        guard isLinked || isExcluded || isForced else {
            let seeds = Set(phase.identity.joining).sorted().joined(separator: ", ")
            throw .refused(
                reason: "no core at \(seeds) confirms whether it has accepted this node",
                next: "start it; if it is permanently lost, sluice ctl cluster leave --now abandons the join anyway")
        }
        if isLinked, !isExcluded {
            do throws(MetaFailure) { try client.askToLeave() } catch {
                if case .notFound = error {} else if !isForced { throw error }
            }
        }
        try entry.returnToOwnCluster()
    }

    /// Makes the rules and settings of the former cluster those of the node's own, once it has founded that.
    private func adopt(_ state: MetaState) throws(MetaFailure) {
        let (store, name) = (context.store, context.name)
        guard
            context.calls.wait(
                milliseconds: context.options.joinTimeoutMilliseconds, until: { store.state.isMember(name) })
        else {
            throw .outcomeUnknown(
                reason: "\(name) has left, but has not created its own cluster yet", next: "check its log")
        }
        let note = JoinGuard.copyNote + metaHex(state.clusterID)
        for (owner, bundle) in state.rules.bundles.sorted(by: { $0.key < $1.key }) {
            let files = bundle.files.map { RuleFileContent(path: $0.path, bytes: state.bytes(of: $0) ?? []) }
            // The files may also have objects that another owner has taken over.
            let owned = bundle.objects.filter { state.rules.objects[$0.id]?.owner == owner }
            _ = try store.applyRules(
                owner: owner, files: files, objects: owned, offer: state.offers[owner] ?? 0, time: context.time,
                by: name,
                note: note)
        }
        for (key, value) in (state.settings ?? [:]).sorted(by: { $0.key < $1.key }) {
            try store.change(.configure(key: key, value: value))
        }
        try store.change(.configure(key: MetaState.settingsKey, value: note))
        deleteCopy()
    }

    private func deleteCopy() {
        do throws(ClusterStorageError) { try context.storage.writeCopy([]) } catch {
            context.logger.warning(
                "Cannot delete the copy of the former cluster.", metadata: ["error": "\(error)"])
        }
    }
}
