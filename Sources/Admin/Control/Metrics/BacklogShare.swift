import RowQueue
import Sinks

/// One node's share of a cluster's queued rows and dead letters, without the rows of archives and disabled actions.
struct BacklogShare: ControlMessage {
    struct Counts: ControlMessage {
        var rows: Int
        var deadLetters: Int
    }

    /// Those that no other node has.
    var own: Counts
    /// Only the leader of the session log counts these.
    var replicated: Counts?

    /// Nil unless the cluster has two or more core nodes.
    init?(_ queues: RowQueues) {
        guard queues.shared.conditions.contains(.replicated) else { return nil }
        func isCounted(_ action: ActionIdentity) -> Bool {
            action.isEnabled && !action.id.hasPrefix(ArchiveSink.typeName + ":")
        }
        func counts(_ backlog: StoredBacklog) -> Counts { Counts(rows: backlog.rows, deadLetters: backlog.deadLetters) }
        own = counts(queues.ownBacklog(where: isCounted))
        replicated = queues.replicatedBacklog(where: isCounted).map(counts)
    }

    /// Nil unless every node has given its share, and one has counted the replicated rows.
    static func total(of answers: [BacklogShare?]) -> Counts? {
        let shares = answers.compactMap(\.self)
        guard shares.count == answers.count, let replicated = shares.compactMap(\.replicated).first else { return nil }
        return shares.reduce(replicated) {
            Counts(rows: $0.rows + $1.own.rows, deadLetters: $0.deadLetters + $1.own.deadLetters)
        }
    }
}
