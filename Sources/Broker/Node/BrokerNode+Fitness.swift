package import Membership
import Replication
import RowQueue
import Storage
import Synchronization

extension BrokerNode {
    /// The broker's part of the node's facts. Any thread, between start and stop; never blocks.
    package func readFacts() -> BrokerReading {
        var reading = BrokerReading()
        reading.wal = persistence.store?.log
        reading.clockSkewMilliseconds = clock.skewMilliseconds
        reading.hasClients = connectedClients > 0
        reading.shardProgress = shards.map { UInt64($0.counters.progress.current) }
        sessionLog?.addFacts(to: &reading)
        return reading
    }

    /// See ``ClusterFitness/hasBrokenLinks``. Any thread.
    package func setHasBrokenLinks(_ hasBrokenLinks: Bool) {
        persistence.hasBrokenLinks.store(hasBrokenLinks, ordering: .relaxed)
    }

    /// Leaves these duties to other nodes, and resumes the rest. One call at a time; never blocks.
    package func suspend(_ duties: Duties) {
        core.queues.shared.mayHoldLease = !duties.contains(.lease)
        let isUnfit = duties.contains(.serve)
        guard isUnfit != conditions.holds(.unfit) else { return }
        conditions.set([.unfit: isUnfit])
        sessionLog?.setUnfit(isUnfit)
        if isUnfit { for shard in shards { shard.refuseWaitingConnects() } }
    }
}
