package import Archive

/// The archives of a cluster, as readers of streams need them. Any thread.
package protocol StreamSource: Sendable {
    /// These three do not block.
    var streams: [StreamDefinition] { get }
    var members: [String] { get }
    /// The cluster's time, in milliseconds since 1970.
    var now: Int64 { get }

    /// For this node, it waits for the shards.
    /// - Parameter reply: gets nil if the node does not answer. It must not block.
    func status(of stream: String, on node: String, reply: @escaping @Sendable (LaneStatus?) -> Void)

    /// Blocks.
    /// - Parameters:
    ///   - silent: members that are not asked.
    ///   - bucketSince: lists the bucket too, and leaves out the files before that time.
    func map(of stream: StreamDefinition, excluding silent: Set<String>, bucketSince: Int64?) throws -> StreamMap

    /// Blocks.
    /// - Parameters:
    ///   - node: nil for the bucket.
    ///   - isLive: it is for the readers that have caught up, so it does not wait for the others' scans.
    func run(_ scan: FileScan, on node: String?, isLive: Bool) throws -> FileScan.Result

    /// Runs a reader's step on a thread of low priority, unless the node is stopping. Steps that may wait for a bucket have
    /// threads of their own.
    func submit(readsBucket: Bool, _ step: @escaping @Sendable () -> Void)
}

/// How far one node has written an archive. Times are milliseconds since 1970, by that node's clock.
package struct LaneStatus: Sendable, Codable {
    /// Follows its last committed row; nil while the archive does not run on it.
    let end: RowMark?
    let time: Int64
    /// The messages that it had acknowledged before this time precede `end`.
    let completeUntil: Int64

    package init(end: RowMark?, time: Int64, completeUntil: Int64) {
        self.end = end
        self.time = time
        self.completeUntil = completeUntil
    }
}
