/// The cluster's timeouts that concern the queues, in milliseconds.
package struct QueueTimeouts: Sendable {
    /// For queues outside a broker.
    package static let standard = QueueTimeouts(sender: 2000, commit: 10_000)

    /// Another core takes over the queues of a node that has been silent for so long.
    let sender: Int64
    /// A caller waits so long for a commit.
    package let commit: Int64

    package init(sender: Int64, commit: Int64) {
        self.sender = sender
        self.commit = commit
    }
}
