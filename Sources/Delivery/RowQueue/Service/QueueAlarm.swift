import Buffers

/// Something about the queues that an operator should know. It is raised on every node of the cluster.
package struct QueueAlarm: Sendable, Hashable {
    /// `action`, as EMQX calls a resource that is down, or another word.
    package let kind: String
    /// Nil if it concerns the whole node.
    package let sink: String?
    package let message: String

    package init(kind: String, sink: String?, message: String) {
        self.kind = kind
        self.sink = sink
        self.message = message
    }

    package static let downKind = "action"

    package var name: String { sink.map { "\(kind):\($0)" } ?? kind }

    /// - Parameter node: where it was observed, if not here.
    static func all(for health: QueueHealth, of sink: String, on node: String? = nil) -> [QueueAlarm] {
        let down = health.connection.reason.map { [(downKind, "the action \(sink) cannot deliver: \($0)")] } ?? []
        return (down + health.problems.map { ($0.kind, $0.message) }).map { kind, message in
            QueueAlarm(kind: kind, sink: sink, message: message + (node.map { " (sender: \($0))" } ?? ""))
        }
    }

    static func removed(_ action: String, rows: Int, isOnOtherNodes: Bool) -> QueueAlarm {
        QueueAlarm(
            kind: DeadLetter.removedCause, sink: action,
            message:
                "\(action) was removed with \(rows.counting("queued row, which is a dead letter", "queued rows, which are dead letters")); define it again, or run "
                + "sluice ctl dlq replay --sink '\(action)' --to <action>, or dlq purge"
                + (isOnOtherNodes ? ", with --all-nodes" : ""))
    }

    static let notReplicated = QueueAlarm(
        kind: "rows_not_replicated", sink: nil,
        message: "webhook rows are stored only on this node until the cores have a quorum and disk space; "
            + "start the missing cores or free disk space (sluice ctl cluster status), and keep this node's data directory"
    )
}
