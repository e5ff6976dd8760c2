import Archive
import Control
import Glibc

/// Gives archived messages to a topic, an action or a rule without state, at the wanted pace.
struct MessageReplay {
    private let job: ReplayRun
    private let target: ReplayTarget

    init(_ run: ReplayRun, to target: ReplayTarget) throws(ControlError) {
        guard target.statefulRule == nil else {
            throw ControlError(.rejected, "the rule has become stateful\nNext: restore it, or start a new replay")
        }
        job = run
        self.target = target
    }

    func run() throws {
        let request = job.progress.request
        var reader = ReplayReader(job.progress.filter, after: job.progress.after, job)
        var pace = Pace(speed: request.speed, rate: request.rate)
        var count = 0
        while case let left = (request.limit ?? .max) - job.progress.record.handled, left > 0,
            let page = try reader.next(limit: min(left, ReplayReader.pageSize))
        {
            try job.checkStop()
            job.progress.add(problemsOf: page)
            var rest = page.matches.prefix(left)
            while let first = rest.first {
                if !job.isDryRun { try waitForTurn(of: first, number: count, &pace) }
                let handled = try send(job.isDryRun ? Array(rest) : due(of: rest, firstNumber: count, &pace))
                (rest, count) = (rest.dropFirst(handled), count + handled)
            }
        }
        try job.save()
    }

    private func waitForTurn(of match: ArchivePage.Match, number: Int, _ pace: inout Pace) throws {
        try job.wait {
            if job.isSaveDue, job.progress.after != job.job.saved.after { try job.save() }
            return pace.isDue(match.position.time, number: number) && target.room > 0 && target.isAdmitted
        }
    }

    /// The first message, and those after it that are due and fit into the target.
    private func due(of matches: ArraySlice<ArchivePage.Match>, firstNumber: Int, _ pace: inout Pace) -> [ArchivePage
        .Match]
    {
        var (room, batch) = (target.room, [ArchivePage.Match]())
        for match in matches.prefix(ReplayRun.batchSize) {
            room -= ReplayTarget.queuedSize(of: match.json.utf8.count)
            guard batch.isEmpty || room > 0 && pace.isDue(match.position.time, number: firstNumber + batch.count) else {
                break
            }
            batch.append(match)
        }
        return batch
    }

    /// - Returns: how many of the leading messages are done with.
    private func send(_ batch: [ArchivePage.Match]) throws -> Int {
        let number = job.isDryRun ? nil : job.progress.number
        let outcome = try target.send(batch.map(\.json), as: number, pacer: &job.pacer)
        job.noteSent(outcome.handled, to: outcome.sinks)
        var progress = job.progress
        if outcome.handled > 0 {
            try progress.advance(to: batch[outcome.handled - 1].position)
            for (id, result) in outcome.results { progress.record.count(result, of: id) }
            progress.record.skipped += outcome.refusals.count
            progress.record.redacted = (progress.record.redacted ?? 0) + outcome.redacted
            progress.add(notes: outcome.refusals)
        }
        job.progress = progress
        if let failure = outcome.failure { throw ControlError(.unavailable, "the next message failed: \(failure)") }
        if outcome.handled == 0 { usleep(20_000) }
        return outcome.handled
    }
}
