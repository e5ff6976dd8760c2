import RowQueue

/// The only way in which an action's rows end. Each method demands the reason, notes the row's trace, its removal from its log
/// and its loss, and returns the ``Receipt`` without which ``SinkCounters`` counts no end. A failed row ends only with the
/// fate of its dead letter. It does no I/O: its owner takes what it has collected. [ADR-0044]
struct RowExit {
    /// Queued rows that have ended.
    struct Receipt {
        enum Counter { case success, unaffected, failed, queueFull, expired, stopped, discarded }

        let counter: Counter
        let rows: Int
        let bytes: Int
        let isStored: Bool

        @inline(__always)
        fileprivate init(_ counter: Counter, rows: Int, bytes: Int, isStored: Bool) {
            self.counter = counter
            self.rows = rows
            self.bytes = bytes
            self.isStored = isStored
        }

        @inline(__always)
        fileprivate init(_ counter: Counter, _ frame: RowFrame) {
            self.init(counter, rows: 1, bytes: frame.length, isStored: frame.place.isStored)
        }
    }

    /// For the alarm and the log output.
    struct Report: Sendable {
        var losses = RowLosses()
        /// For ``SinkDefinition/onLoss``.
        var lost = LostRowsByCause()
        /// Why the last row has failed.
        var reason: String?
        /// The same, if no attempt has reported it.
        var error: String?
        /// Why a reply has last failed, or has to be published again.
        var replyProblem: String?
        var delivered = 0
        /// Those of them that had no effect at their first attempt. At a later one, that is how a duplicate should end.
        var unaffected = 0
    }

    /// To be recorded before ``settled`` is removed, so that a crash in between loses no outcome.
    var outcomes: [TracedOutcome] = []
    var settled = SettledRows()
    /// Dropped without having been read. They are not among the ``settled`` rows: their outcomes need their frames.
    var droppedSpans: [RowSpan] = []
    var report = Report()

    private let maxOutcomes: Int

    /// - Parameter maxOutcomes: while the owner does not take them, the outcomes of further dropped rows are not recorded.
    init(maxOutcomes: Int = .max) { self.maxOutcomes = maxOutcomes }

    @inline(__always)
    mutating func deliver(_ frame: RowFrame, attempts: Int, status: Int?) -> Receipt {
        if var traced = TracedOutcome(frame, .delivered) {
            traced.attempts = attempts
            traced.status = status
            outcomes.append(traced)
        }
        settled.append(frame.place)
        report.delivered += 1
        return Receipt(.success, frame)
    }

    /// The server has accepted the row's statement, which changed nothing.
    mutating func deliverUnaffected(_ frame: RowFrame, attempts: Int) -> Receipt {
        if var traced = TracedOutcome(frame, .delivered, "no row affected") {
            traced.attempts = attempts
            outcomes.append(traced)
        }
        settled.append(frame.place)
        report.delivered += 1
        if attempts <= 1 { report.unaffected += 1 }
        return Receipt(.unaffected, frame)
    }

    mutating func drop(_ frame: RowFrame, by policy: DropPolicy) -> Receipt {
        if outcomes.count < maxOutcomes, let traced = TracedOutcome(frame, .dropped, policy.rawValue) {
            outcomes.append(traced)
        }
        settled.append(frame.place)
        switch policy {
        case .queueFull:
            report.losses.queueFull += 1
            report.lost.queueFull.add(at: frame.eventMilliseconds)
            return Receipt(.queueFull, frame)
        case .maxAge:
            report.losses.expired += 1
            report.lost.expired.add(at: frame.eventMilliseconds)
            return Receipt(.expired, frame)
        // Its publisher has asked for that, so it is no loss to report.
        case .messageExpiry: return Receipt(.expired, frame)
        case .stopped:
            assert(!frame.place.isStored, "A stop leaves stored rows in their log.")
            report.lost.stopped.add(at: frame.eventMilliseconds)
            return Receipt(.stopped, frame)
        case .discarded:
            report.lost.discarded.add(at: frame.eventMilliseconds)
            return Receipt(.discarded, frame)
        }
    }

    /// Drops stored rows for lack of room.
    mutating func drop(_ span: RowSpan) -> Receipt {
        droppedSpans.append(span)
        report.losses.queueFull += span.count
        report.lost.queueFull.add(unread: span.count)
        return Receipt(.queueFull, rows: span.count, bytes: span.bytes, isStored: true)
    }

    mutating func end(_ row: FailedRow, _ fate: FailedRow.Fate) -> Receipt {
        let failure = row.failure
        let isKept = if case .lost = fate { false } else { true }
        if failure.isExpired {
            report.losses += RowLosses(expired: 1, keptExpired: isKept ? 1 : 0)
        } else {
            report.losses += RowLosses(failed: 1, keptFailed: isKept ? 1 : 0)
            report.reason = failure.summary
            if !failure.isRendered { report.error = failure.reason }
        }
        return row.withFrame { frame in
            if var traced = TracedOutcome(frame, isKept ? .deadLetter : .failed, failure.cause) {
                traced.attempts = failure.attempts
                traced.status = failure.lastAttempt?.status
                outcomes.append(traced)
            }
            if case .forwarded(let messages) = fate {
                outcomes += messages.compactMap { TracedOutcome(frame, .republished, as: $0) }
            }
            settled.append(frame.place)
            if failure.isExpired {
                report.lost.expired.add(at: frame.eventMilliseconds)
            } else {
                report.lost.failed.add(at: frame.eventMilliseconds)
            }
            return Receipt(failure.isExpired ? .expired : .failed, frame)
        }
    }

    mutating func note(_ reply: ReplyEnd, of frame: RowFrame) {
        if let traced = reply.message.flatMap({ TracedOutcome(frame, .replied, as: $0) }) { outcomes.append(traced) }
        guard let problem = reply.problem else { return }
        if let traced = TracedOutcome(frame, .replyFailed, problem) { outcomes.append(traced) }
        report.replyProblem = problem
    }

    /// Ends rows that are damaged on disk and have no other copy. Nothing is left of them to trace or to keep.
    /// - Parameter places: of those that are still in their log.
    mutating func endDamaged(_ rows: Int, at places: [RowPlace] = []) -> Receipt {
        for place in places { settled.append(place) }
        report.losses.failed += rows
        report.lost.failed.add(unread: rows)
        report.reason = "damaged on disk"
        report.error = report.reason
        return Receipt(.failed, rows: rows, bytes: 0, isStored: true)
    }

    /// Ends rows that an operator has removed from their log unread, so they have no trace.
    mutating func endDiscarded(_ rows: Int) -> Receipt {
        report.lost.discarded.add(unread: rows)
        return Receipt(.discarded, rows: rows, bytes: 0, isStored: true)
    }

    /// Ends rows that could not be rendered, and whose events the action's `on_error` has taken. Their shard has traced both.
    mutating func endInErrorAction(_ rows: Int) -> Receipt {
        report.lost.failed.add(unread: rows)
        return Receipt(.failed, rows: rows, bytes: 0, isStored: true)
    }
}
