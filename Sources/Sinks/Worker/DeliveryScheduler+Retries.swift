internal import HeapModule

/// What has failed and waits for another attempt.
extension DeliveryScheduler {
    func dueRetry(_ now: Int64) -> SinkBatch? {
        while let next = retries.min {
            guard let batch = waiting[next.id], next.isOf(batch) else {
                retries.removeMin()
                continue
            }
            guard next.time <= now else { return nil }
            retries.removeMin()
            waiting[next.id] = nil
            waitingBytes -= batch.bytes
            return batch
        }
        return nil
    }

    func nextRetry() -> Int64? {
        while let next = retries.min {
            if let batch = waiting[next.id], next.isOf(batch) { return next.time }
            retries.removeMin()
        }
        return nil
    }

    /// While nothing gets through at all, something is tried each ``BreakerSettings/openFor``, however long the pauses of the single records
    /// have become: else nobody would notice for minutes that the other side is back. Not where attempts are numbered: they would be used up.
    var nextProbe: Int64? {
        guard settings.retry.maxAttempts == nil, breaker.failures > 0, outstanding.isEmpty,
            waiting.values.contains(where: { !$0.isServerPaced })
        else {
            return nil
        }
        return triedAt.addingSaturating(max(settings.breaker.openFor, settings.retry.initial).nanoseconds)
    }

    /// When the next retry or probe of the circuit breaker is due; nil if none is scheduled.
    func nextAttempt() -> Int64? {
        guard !isPaused, !breaker.isClosed || !waiting.isEmpty, !isEmpty else { return nil }
        let retry = min(nextRetry() ?? .max, nextProbe ?? .max)
        let time = breaker.blockedUntil(0).map { queue.hasReady ? $0 : max($0, retry) } ?? retry
        return time == .max ? nil : time
    }

    func probe(_ now: Int64) -> SinkBatch? {
        guard let time = nextProbe, time <= now,
            let batch = waiting.values.filter({ !$0.isServerPaced }).min(by: { $0.notBefore < $1.notBefore })
        else { return nil }
        waiting[ObjectIdentifier(batch)] = nil
        waitingBytes -= batch.bytes
        return batch
    }

    func hurryRetries(_ now: Int64, all: Bool) {
        for batch in waiting.values where batch.notBefore > now && (all || !batch.isServerPaced) {
            batch.notBefore = now
            retries.insert(RetryTurn(batch))
        }
    }
}
