package import Control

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

/// Continues a replay that was cancelled, has failed or was interrupted. The other members replace those of its request.
package struct ResumeRequest: ControlMessage {
    package var id: String
    package var speed: Double?
    package var rate: Double?
    package var allowPartial: Bool?

    package init(id: String, speed: Double? = nil, rate: Double? = nil, allowPartial: Bool? = nil) {
        self.id = id
        self.speed = speed
        self.rate = rate
        self.allowPartial = allowPartial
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
    /// Messages outside the FROM of a rule without state. Like the next two, they do not count as replayed.
    package var unmatched: Int?
    /// Messages of which that rule has selected no row.
    package var filtered: Int?
    package var failures: ReplayFailures?
    /// Archived rows on which the query's `where` has failed. A row that two pages have read counts twice.
    package var failedRows: Int?
    /// Messages that subscribers of the replayed topics have dropped meanwhile, because their queues were full.
    package var dropped: Int?
    /// Replayed messages from which the archive had removed something.
    package var redacted: Int?
    /// For the query of a replay that continues after the last message.
    package var cursor: String?
    package var error: String?
    package var notes: [String] = []
    /// Such as `rule hourly`.
    package var target: String?
    /// Milliseconds since 1970.
    package var startedAt: Int64?
    /// The time of the last message that it has read.
    package var reached: Int64?
    package var resumable: Bool?
    /// It is true if the archives lack requested messages, and the notes then say which. It is nil in a replay
    /// that version 0.4 has saved.
    package var hasGaps: Bool?
    /// Set for a stateful rule.
    package var backfill: BackfillCounts?
}

package enum ReplayOperations {
    static let all: [any AnyControlOperation] = [start, show, list, cancel, resume, SubscriberPacer.here]

    package static let start = ControlOperation<ReplayRequest, JobRecord>.change(
        "archive.replay",
        audit: {
            ([$0.toTopic, $0.toAction, $0.toRule].compactMap { $0 } + ($0.dryRun == true ? ["dry run"] : [])).joined(
                separator: " ")
        }
    ) { plane, _, request in try plane.jobs.start(request, plane) }

    package static let show = ControlOperation<Target, JobRecord>.query("jobs.show") { plane, _, job in
        try plane.jobs.job(job.id).record
    }

    package static let list = ControlOperation<Empty, [JobRecord]>.query("jobs.list") { plane, _, _ in
        plane.jobs.records
    }

    /// On whichever node has the job. It leaves one that is running or done as it is.
    package static let resume: ControlOperation<ResumeRequest, JobRecord> = .change("jobs.resume", audit: \.id) {
        plane, caller, request in
        let owner = try owner(of: request.id, plane, caller)
        guard owner == plane.nodeName else { return try plane.run(resume, request, as: caller, on: owner) }
        return try plane.jobs.resume(request, plane)
    }

    private static func owner(of id: String, _ plane: ControlPlane, _ caller: Caller) throws(ControlError) -> String {
        guard !plane.jobs.records.contains(where: { $0.id == id }) else { return plane.nodeName }
        return try plane.gather(show, Target(id: id), as: caller).requiringAnswer().answers[0].node
    }

    /// The job ends within a few seconds.
    package static let cancel = ControlOperation<Target, Done>.change("jobs.cancel", audit: \.id) { plane, _, job in
        try plane.jobs.cancel(job.id, plane)
        return Done()
    }
}
