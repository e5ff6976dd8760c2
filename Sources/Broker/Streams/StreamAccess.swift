/// What a shard needs to open a stream for a client.
struct StreamAccess {
    /// Nil on a node without archives, such as a simulated one.
    let service: () -> (any StreamService)?
    /// Applies `rewrite` and the client's mountpoint to a filter; nil if the result is invalid.
    let mount: (_ filter: String, Publisher) -> String?
}
