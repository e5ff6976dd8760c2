import Synchronization

/// Replays the published messages that a query finds to exactly one target.
package struct ReplayRequest: ControlMessage {
    package var query: ArchiveQuery
    /// A template over the row, such as `replay/${topic}`.
    package var toTopic: String?
    package var toAction: String?
    package var toRule: String?
    /// How many times faster than the original; nil for no pauses.
    package var speed: Double?
    /// The most messages per second.
    package var rate: Double?
    /// The most messages in all.
    package var limit: Int?
    /// For `to_topic`, like the next.
    package var keepRetain: Bool?
    package var throughRules: Bool?
    /// Whether to continue without the nodes that do not answer, and past damaged files.
    package var allowPartial: Bool?
    /// Whether only to count.
    package var dryRun: Bool?

    package init(
        query: ArchiveQuery, toTopic: String? = nil, toAction: String? = nil, toRule: String? = nil,
        speed: Double? = nil, rate: Double? = nil, limit: Int? = nil, keepRetain: Bool? = nil,
        throughRules: Bool? = nil, allowPartial: Bool? = nil, dryRun: Bool? = nil
    ) {
        self.query = query
        self.toTopic = toTopic
        self.toAction = toAction
        self.toRule = toRule
        self.speed = speed
        self.rate = rate
        self.limit = limit
        self.keepRetain = keepRetain
        self.throughRules = throughRules
        self.allowPartial = allowPartial
        self.dryRun = dryRun
    }
}

package struct JobRecord: ControlMessage {
    package enum State: String, ControlMessage, CaseIterable { case running, done, cancelled, failed }

    package var id: String
    package var node: String
    package var state = State.running
    package var dryRun: Bool
    /// Messages that were replayed, or would be.
    package var replayed = 0
    /// Messages of which the target could make nothing.
    package var skipped = 0
    /// Messages that subscribers of the replayed topics have dropped meanwhile, because their queues were full.
    package var dropped: Int?
    /// Replayed messages from which the archive had removed something.
    package var redacted: Int?
    /// For the query of a replay that continues after the last message.
    package var cursor: String?
    package var error: String?
    package var notes: [String] = []
}

package enum ReplayOperations {
    static let all: [any AnyControlOperation] = [start, show, cancel, SubscriberPacer.here]

    package static let start = ControlOperation<ReplayRequest, JobRecord>.change(
        "archive.replay",
        audit: {
            ([$0.toTopic, $0.toAction, $0.toRule].compactMap { $0 } + ($0.dryRun == true ? ["dry run"] : [])).joined(
                separator: " ")
        }
    ) { plane, caller, request in try plane.jobs.start(ReplayJob(request, plane, caller)) }

    package static let show = ControlOperation<Target, JobRecord>.query("jobs.show") { plane, _, job in
        try plane.jobs.job(job.id).record
    }

    /// The job ends within a second or two.
    package static let cancel = ControlOperation<Target, Done>.change("jobs.cancel", audit: \.id) { plane, _, job in
        try plane.jobs.job(job.id).cancel()
        return Done()
    }
}

/// This node's running jobs and its latest finished ones. They end with the node.
final class JobTable: Sendable {
    private static let maxRunning = 4
    private static let maxKept = 100

    private let jobs = Mutex<[ReplayJob]>([])
    private let workers = WorkerPool("replay", threads: maxRunning, queued: maxRunning)

    func start(_ job: ReplayJob) throws(ControlError) -> JobRecord {
        try jobs.withLock { jobs throws(ControlError) in
            guard jobs.count(where: { $0.record.state == .running }) < Self.maxRunning else {
                throw ControlError(
                    .busy, "\(Self.maxRunning) replays are running on this node\nNext: wait for one, or cancel one")
            }
            try workers.submit { job.run() }
            if jobs.count >= Self.maxKept, let oldest = jobs.firstIndex(where: { $0.record.state != .running }) {
                jobs.remove(at: oldest)
            }
            jobs.append(job)
        }
        return job.record
    }

    func job(_ id: String) throws(ControlError) -> ReplayJob {
        guard let job = jobs.withLock({ $0.first { $0.record.id == id } }) else {
            throw ControlError(.notFound, "there is no job \"\(id)\"")
        }
        return job
    }

    func stop() {
        for job in jobs.withLock({ exchange(&$0, with: []) }) { job.cancel() }
        workers.stop()
    }
}
