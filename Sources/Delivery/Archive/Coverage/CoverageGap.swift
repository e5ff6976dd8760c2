/// Rows that a search asks for, and that the archives have not recorded or no longer have. Times are milliseconds since
/// 1970. [ADR-0052]
package struct CoverageGap: Sendable, Hashable, Codable {
    package enum Cause: String, Sendable, Codable, CaseIterable {
        case topicNotRecorded = "topic_not_recorded"
        case topicPartlyRecorded = "topic_partly_recorded"
        case eventNotRecorded = "event_not_recorded"
        /// A rule records only some of the rows.
        case selective
        case notStarted = "not_started"
        case disabled
        case removed
        case cannotRun = "cannot_run"
        /// The record's oldest periods were dropped to bound its size.
        case forgotten
        case queueFull = "queue_full"
        /// By `buffer.max_age`.
        case expired
        case failed
        /// They were queued when the archive was removed.
        case unwritten
        /// They were in memory when the node stopped.
        case stopped
        case crashed
        case queued
        case retention
        /// Files or objects are gone, and retention has not deleted them.
        case deleted
        case otherBucket = "other_bucket"
        case bucketNotSearched = "bucket_not_searched"
        /// No node has an archive, or files of one. Only answers have this cause and the next; nodes do not exchange them.
        case noArchive = "no_archive"
        /// Messages are archived when their delay has ended.
        case delayed

        /// Whether an archive that had begun stopped recording for a time, or lost rows that it had taken.
        package var isInterruption: Bool {
            [.disabled, .removed, .cannotRun, .queueFull, .expired, .failed, .unwritten, .stopped, .crashed].contains(
                self)
        }
    }

    /// A message that waits for its delay.
    package struct DelayedMessage: Sendable, Hashable, Codable {
        package let id: String
        package let node: String
        package let clientid: String
        /// The topic that it will be published to.
        package let topic: String
        package let receivedAt: Int64
        package let dueAt: Int64

        package init(id: String, node: String, clientid: String, topic: String, receivedAt: Int64, dueAt: Int64) {
            self.id = id
            self.node = node
            self.clientid = clientid
            self.topic = topic
            self.receivedAt = receivedAt
            self.dueAt = dueAt
        }
    }

    package let cause: Cause
    /// Nil if it concerns all archives.
    package var archive: String?
    /// Nil if it concerns all nodes.
    package var nodes: [String]?
    /// Nil for all time before `until`.
    package var since: Int64?
    /// Not included; nil while it lasts.
    package var until: Int64?
    /// Set if it stands for several periods between these times.
    package var periods: Int?
    /// How many rows, or with the cause `deleted` how many files.
    package var count: Int?
    /// What was asked for, like the next.
    package var event: String?
    package var topic: String?
    /// The topic filters that were recorded instead.
    package var recorded: [String]?
    /// The condition of a selective rule, the keys of `retention`, or why queued rows are not written.
    package var detail: String?
    /// With the cause `delayed`: those of the messages that are due first.
    package var delayed: [DelayedMessage]?
    /// ``sentence(time:)`` in UTC, in an answer.
    package var message = ""

    package init(_ cause: Cause, since: Int64?, until: Int64?, count: Int? = nil, detail: String? = nil) {
        self.cause = cause
        self.since = since
        self.until = until
        self.count = count
        self.detail = detail
    }

    package func overlaps(_ period: Range<Int64>) -> Bool {
        since ?? .min < period.upperBound && until ?? .max > period.lowerBound
    }

    /// Whether both are the same gap, as two pages of a search may report it.
    package func isSame(as other: CoverageGap) -> Bool {
        // A later page sees only the rest of a series of deleted files.
        kind == other.kind && (since == other.since || cause == .deleted && nodes == other.nodes && lies(in: other))
    }

    private func lies(in other: CoverageGap) -> Bool {
        since ?? .min >= other.since ?? .min && until ?? .max <= other.until ?? .max
    }

    /// Equal for the gaps that can be merged.
    var kind: [String?] { [cause.rawValue, archive, event, topic, recorded?.joined(separator: "\0"), detail] }

    /// Whether less than `distance` lies between the two.
    func isNear(_ other: CoverageGap, within distance: Int64) -> Bool {
        Double(max(since ?? .min, other.since ?? .min)) - Double(min(until ?? .max, other.until ?? .max))
            < Double(distance)
    }

    /// Becomes the gap that spans both.
    mutating func merge(_ other: CoverageGap) {
        since = since.flatMap { own in other.since.map { min(own, $0) } }
        until = until.flatMap { own in other.until.map { max(own, $0) } }
        count = count.map { $0 &+ (other.count ?? 0) }
        nodes = nodes.map { Set($0 + (other.nodes ?? [])).sorted() }
    }

    /// The same for one that does not adjoin it.
    mutating func mergeDistant(_ other: CoverageGap) {
        merge(other)
        periods = (periods ?? 1) &+ (other.periods ?? 1)
    }
}
