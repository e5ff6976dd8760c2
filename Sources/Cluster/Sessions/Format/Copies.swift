/// A publisher's shard routes copies of a message to its own sessions, other shards, other nodes, shared groups and the
/// session log. If a copy finds no subscriber, its receiver needs their number to decide whether to count a drop.
package enum Copies: UInt8, BitwiseCopyable, Sendable {
    /// The message was stored in between, or comes from a node of version 0.5.
    case unknown
    case one
    case several
}
