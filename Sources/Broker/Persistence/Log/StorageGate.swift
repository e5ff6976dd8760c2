import Replication
import Storage

/// Decides from the state of the two logs which messages a shard refuses, and which publishers wait. Confined to its shard.
final class StorageGate: StorageStatus {
    private let logs: ShardLogs
    private let rules: RuleStage

    init(_ logs: ShardLogs, rules: RuleStage) { (self.logs, self.rules) = (logs, rules) }

    var acceptsClients: Bool { logs.node.acceptsClients }
    var hasPeers: Bool { logs.hasPeers }

    var isWritable: Bool {
        let state = logs.state
        return acceptsClients && state.acceptsWrites && !state.isOverfull
            && logs.local?.refuses != true && !logs.writer.broadcasts.queue.isFull && !rules.sets.delaysRows
    }

    func refuses(on route: Route?, qos: UInt8, isRetained: Bool, hasPayload: Bool, beginsFlow: Bool) -> Bool {
        let state = logs.state
        guard let route else { return state.refusesWrites }
        // Deleting a retained message makes room.
        if logs.local?.refuses == true, isRetained && hasPayload || route.rules?.isStored == true { return true }
        if route.rules?.refusesMessages == true { return true }
        guard state.refusesWrites else { return false }
        if state.mode == .leaderless {
            // A refusal lets the publisher try another node, but it would also stop the rules and live subscribers.
            let matchesNothing = route.rules == nil && !route.hasSubscribers
            if matchesNothing || logs.local?.refuses == true || logs.node.unrouted?.isFull == true { return true }
        }
        let replicatesRetained = isRetained && state.hasPeers && (hasPayload || state.isUnavailable)
        return beginsFlow || replicatesRetained || state.lacksFilters
            || route.isStored(qos: qos, logs.context.settings)
    }

    func updateCongestion(_ state: SessionLogState) {
        let congestion = logs.context.congestion
        congestion.isLogBehind =
            logs.local?.store.log.isBehind == true || state.isUnverified || rules.sets.delaysRows
            || state.delaysWrites
            || canRouteUnrouted && logs.node.unrouted?.isUnreadable.load(ordering: .relaxed) == false
        congestion.largeMessages.update(
            lastBatch: logs.writer.lastBatch, confirmedBatch: logs.holds.confirmedBatch,
            isActive: state.hasPeers && !state.refusesWrites, now: logs.context.now)
        congestion.isBroadcastBehind = logs.writer.broadcasts.isBehind && !state.refusesWrites
        congestion.isBroadcastQueueLong = logs.writer.broadcasts.queue.isHalfFull
        congestion.isStorageRefusing = logs.local?.refuses == true || state.refusesWrites
        congestion.mayRefuseWrites =
            congestion.isStorageRefusing || rules.sets.refusesRows
            || rules.pending.stateInputs.mayRefuse
        congestion.lacksFilters = state.lacksFilters
        congestion.routesLater = state.mode == .leaderless
    }

    /// The node has unrouted messages, and all filters. Publishers of stored messages wait, so that they do not overtake these.
    var canRouteUnrouted: Bool {
        guard logs.node.unrouted?.isEmpty == false, logs.local?.hasFailed == false else { return false }
        let state = logs.state
        return state.acceptsWrites && !state.lacksFilters
    }
}
