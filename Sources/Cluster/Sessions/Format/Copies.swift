/// How many copies of a message its publisher's shard has routed: to its own sessions, other shards, other nodes, shared
/// groups and the session log. The receiver of a copy that finds no subscriber decides by it whether to count a drop.
package enum Copies: UInt8, BitwiseCopyable, Sendable {
    /// The message was stored in between, or comes from a node of version 0.5.
    case unknown
    case one
    case several
}
