/// Where a source's messages go. Any thread; nothing blocks.
package protocol SourceHost: Sendable {
    /// Nil unless this node is the one that subscribes; else a number that is the same on all nodes of its cluster.
    var instance: UInt32? { get }
    /// Whether the node is in a cluster with others.
    var hasPeers: Bool { get }
    /// Runs the rules, and calls `done` once their effects are stored.
    func take(_ messages: SourceMessages, done: @escaping @Sendable (SourceOutcome) -> Void)
    /// - Returns: the milliseconds that its oldest row has waited; nil without rows, and `.max` if that is not known.
    func backlogAge(ofAction id: String) -> Int64?
    func report(_ report: SourceReport, source id: String)
    /// - Parameter done: gets what any node has last saved; empty if that is nothing, or cannot be read.
    func loadSession(_ key: String, done: @escaping @Sendable ([UInt8]) -> Void)
    func saveSession(_ record: [UInt8], as key: String)
}

package enum SourceOutcome: Sendable {
    /// So many of the first messages; the others are to be offered again.
    case committed(Int)
    /// No rule has run; they are to be offered again.
    case postponed
    /// Their effects may or may not be stored.
    case unknown
}

/// What an operator should know of a source.
package enum SourceReport: Sendable {
    /// Milliseconds for which a lost session is shown.
    package static let lostSessionPeriod: Int64 = 600_000

    /// Nil when the source works again, or no longer runs here.
    case disconnected(String?)
    /// The other broker no longer had the session, nor the messages that were published meanwhile.
    case lostSession
    /// It gets updates of retained messages without the retain flag.
    case lacksBridge
    /// Of a message, like the next. Each is reported once a minute at most.
    case dropped(reason: String)
    /// It goes to the rules without its invalid properties.
    case repaired(defect: String)
}
