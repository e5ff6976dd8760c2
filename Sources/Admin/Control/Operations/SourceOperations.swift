/// A source with one node's state.
package struct SourceRecord: ControlMessage {
    package var id: String
    package var connector: String
    /// `connected`, `connecting`, `disconnected`, `stopped`, or `standby` while another node subscribes.
    package var status: String
    @Nullable package var statusReason: String?
    /// Messages since the node started.
    package var received: Int
    /// Messages that it could not read or hold.
    package var dropped: Int
    /// How often the other broker had lost its session.
    package var sessionsLost: Int
    /// The enabled rules that read it.
    package var rules: [String]
    /// Messages per second, over the last five seconds.
    package var rate: Double
}

package enum SourceOperations {
    static let all: [any AnyControlOperation] = [list]

    package static let list = ControlOperation<Empty, [SourceRecord]>.query("sources.list") { plane, _, _ in
        plane.rules.active.sourceStatuses.map {
            SourceRecord(
                id: $0.id, connector: $0.connectorID, status: $0.status, statusReason: $0.reason, received: $0.received,
                dropped: $0.dropped, sessionsLost: $0.lostSessions,
                rules: $0.rules, rate: plane.monitor.rates("source:\($0.id)").current)
        }
    }
}
