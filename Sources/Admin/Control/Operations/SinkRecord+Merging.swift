/// One action from the records of the nodes. Each row is counted by one node, so the counters add up.
extension SinkRecord {
    /// One record per id, in the order of the nodes' lists.
    package static func merging(_ gathered: Gathered<[SinkRecord]>) -> [SinkRecord] {
        let all = gathered.answers.flatMap { list in
            list.value.map { Gathered<SinkRecord>.Answer(node: list.node, value: $0) }
        }
        var byID = Dictionary(grouping: all, by: \.value.id)
        return all.compactMap { byID.removeValue(forKey: $0.value.id) }.map {
            SinkRecord(merging: $0, missingNodes: gathered.missingNodes)
        }
    }

    /// - Parameter answers: at least one.
    package init(merging answers: [Gathered<SinkRecord>.Answer], missingNodes: [String]) {
        let parts = answers.map(\.value)
        // A node that is stopping, or still delivers a removed action with this id, does not decide the status.
        let running = parts.allSatisfy(\.draining) ? parts : parts.filter { !$0.draining }
        let worst = running.max { SinkSummary.severity(of: $0.status) < SinkSummary.severity(of: $1.status) }
        self = worst ?? parts[0]
        self.missingNodes = missingNodes.isEmpty ? nil : missingNodes
        paused = running.contains(where: \.paused)
        limitedBy = limitedBy ?? running.compactMap(\.limitedBy).first
        sender = sender ?? running.compactMap(\.sender).first
        senders = senders ?? running.compactMap(\.senders).first ?? sender.map { [$0] }
        // Every node also repeats the problems of the senders, perhaps in an older wording.
        for (flag, problem) in running.flatMap({ zip($0.flags, $0.problems) }) where !flags.contains(flag) {
            flags.append(flag)
            problems.append(problem)
        }

        metrics = .sum(of: parts.map(\.metrics))
        rates = parts.map(\.rates).reduce(.zero, +)
        bufferedBytes = parts.map(\.bufferedBytes).reduce(0, +)
        oldestAgeMs = parts.compactMap(\.oldestAgeMs).max()
        // This is the whole backlog on every node, and includes the rows of a missing sender.
        let counted = (metrics["queuing"] ?? 0) + (metrics["inflight"] ?? 0)
        clusterQueued = parts.map(\.clusterQueued).reduce(counted, max)
        let sending = answers.filter { [senders] in senders?.contains($0.node) ?? true }
        concurrencyLimit = sending.map(\.value.concurrencyLimit).reduce(0, +)

        let uses = parts.flatMap(\.rules)
        var byRule = Dictionary(grouping: uses, by: \.id)
        rules = uses.compactMap { use in
            byRule.removeValue(forKey: use.id).map { Use(id: use.id, metrics: .sum(of: $0.map(\.metrics))) }
        }
        requests = Requests(merging: parts.compactMap(\.requests))
        let latest = parts.filter { $0.lastError != nil }.min { $0.lastErrorAgeMs ?? .max < $1.lastErrorAgeMs ?? .max }
        (lastError, lastErrorAgeMs) = (latest?.lastError, latest?.lastErrorAgeMs)
        lastRefusal = parts.compactMap(\.lastRefusal).max { $0.at < $1.at }
    }
}

extension SinkRecord.Requests {
    fileprivate init?(merging parts: [Self]) {
        guard let first = parts.first else { return nil }
        self.init(
            responses: .sum(of: parts.map(\.responses)), bounds: first.bounds,
            buckets: parts.dropFirst().reduce(first.buckets) { zip($0, $1.buckets).map(+) },
            totalSeconds: parts.map(\.totalSeconds).reduce(0, +))
    }
}

extension AttemptRecord {
    /// The nodes' delivery logs as one, the newest first.
    package static func merging(_ logs: [Gathered<[AttemptRecord]>.Answer]) -> [AttemptRecord] {
        logs.flatMap { log in
            log.value.map { attempt in
                var attempt = attempt
                attempt.node = log.node
                return attempt
            }
        }.sorted { $0.at > $1.at }
    }
}

extension [String: Int] {
    static func sum(of counters: [Self]) -> Self { counters.reduce(into: [:]) { $0.merge($1, uniquingKeysWith: +) } }
}
