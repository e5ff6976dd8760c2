/// Gathers ``RouteEvidence`` for requests that end as ``Verdict/Fault/undecided``, and schedules their retries. Confined to the
/// worker's thread. [ADR-0037]
///
/// Other rows give the evidence. If order holds them all back, a refused batch sends one of them in its own place, as a
/// *witness*. A witness overtakes rows if the receiver recovers just before it, so witnesses get a small share of the time.
/// When refused requests have used up that share, the circuit breaker opens.
final class RouteSearch {
    enum Decision {
        case fail
        /// So many of the first rows are to be sent at once, without the others.
        case split(Int)
        /// The retry is scheduled.
        case wait
    }

    /// A refused witness costs at least a second, and another refused request less. So much may be spent ahead of time.
    private static let maxDebt: Int64 = 32 * .second
    /// A witness costs this multiple of the time that it takes.
    private static let witnessCostFactor: Int64 = 20
    /// The rows behind a batch among which a witness is chosen.
    private static let maxDepth = 4096

    private(set) var evidence = RouteEvidence()
    private let settings: WorkerSettings
    private let ledger: RowLedger
    private let lanes: RowLanes
    private let destinations: Destinations
    private let retries: RetryQueue
    /// When the refused requests so far are paid for.
    private var paidAt = Int64.min
    /// When the breaker last opened, or a request was accepted. A witness that was due then is not sent.
    private var interruptedAt = Int64.min

    init(_ settings: WorkerSettings, _ ledger: RowLedger, _ lanes: RowLanes, _ all: Destinations, _ retries: RetryQueue)
    {
        self.settings = settings
        self.ledger = ledger
        self.lanes = lanes
        self.destinations = all
        self.retries = retries
    }

    /// The request has had a final outcome.
    func noteAnswer(to batch: SinkBatch, rows: [QueuedRow], _ now: Int64) {
        guard settings.batchesAreRequests, batch.lastAttempt?.wasSent == true else { return }
        evidence.noteAccepted(rows, startedAt: batch.startedAt)
        paidAt = .min
        interruptedAt = now
    }

    func decide(on delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64) -> Decision {
        let rows = delivery.rows
        delivery.history.wait = .evidence
        delivery.history.firstFailure = delivery.history.firstFailure ?? now
        if evidence.blames(rows, acceptedAt: delivery.history.acceptedAt, hasKeys: settings.order.hasKeys, now) {
            destination.breaker.releaseProbe(now)
            return rows.count == 1 ? .fail : .split(rows.count / 2)
        }
        if delivery.history.isSkipped { return .fail }
        evidence.noteRefusal(of: rows, now)
        let goesOn = pace(destination, after: verdict, now)
        if goesOn { charge(.second / (destination.breaker.isClosed ? 8 : 2), now) }
        // The receiver could not recognise the parts of a batch that it has stored.
        if goesOn, rows.count > 1, !delivery.history.mayBeStored { return .split(1) }
        retry(delivery, withWitness: goesOn && witness(for: delivery, at: destination) != nil, now)
        return .wait
    }

    // MARK: Witnesses

    /// Puts a copy of a later row into the batch, if a witness is due. The row itself stays in its lane.
    func startWitness(for delivery: Delivery, at destination: Destination) {
        guard let dueAt = delivery.history.witnessDueAt.take(), dueAt > interruptedAt,
            let row = witness(for: delivery, at: destination)?.row
        else { return }
        let copy = QueuedRow(frame: ledger.copy(row.frame), queuedAt: row.queuedAt, destination: row.destination)
        let batch = delivery.batch
        delivery.witness = Delivery.Witness(row: copy, dueAt: dueAt, attempt: batch.attempt, last: batch.lastAttempt)
        batch.frames = [copy.frame]
        batch.attempt = 0
    }

    /// - Parameter endRow: passes the witness to the ledger, if its outcome is final.
    func endWitness(
        of delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64,
        endRow: (QueuedRow) -> Void
    ) {
        guard let witness = delivery.witness else { preconditionFailure("The batch has sent a witness.") }
        defer { removeWitness(of: delivery) }
        guard verdict.fault != nil else {
            noteAnswer(to: delivery.batch, rows: [witness.row], now)
            destinations.succeeded(destination, startedAt: delivery.batch.startedAt, now)
            retries.noteSuccess()
            lanes.end(witness.row, endRow)
            return retries.add(delivery, until: now)
        }
        evidence.noteRefusal(of: [witness.row], now)
        charge(max(.second, Self.witnessCostFactor * (now - witness.dueAt)), now)
        let goesOn = pace(destination, after: verdict, now) && verdict.fault == .undecided
        retry(delivery, withWitness: goesOn && self.witness(for: delivery, at: destination)?.isRepeat == false, now)
    }

    /// Gives the batch its own rows and attempts back.
    func removeWitness(of delivery: Delivery) {
        guard let witness = delivery.witness.take() else { return }
        ledger.release(witness.row.frame)
        delivery.batch.frames = delivery.rows.map(\.frame)
        delivery.batch.attempt = witness.attempt
        if let last = witness.last { delivery.batch.note(last) }
    }

    /// Rows are tried in their order, so that a witness overtakes only refused ones.
    private func witness(for delivery: Delivery, at destination: Destination) -> (row: QueuedRow, isRepeat: Bool)? {
        guard destination.ready.first == nil else { return nil }
        return evidence.leastTried(among: lanes.lanes(of: delivery).lazy.flatMap(\.rows).prefix(Self.maxDepth))
    }

    // MARK: Pacing

    /// The requests for a few rows are free, since ``RouteEvidence/timeout`` ends them.
    private func charge(_ cost: Int64, _ now: Int64) {
        if evidence.suggestsOutage { paidAt = max(paidAt, now) + min(cost, 4 * Self.maxDebt) }
    }

    /// Opens the breaker if the time is used up, or an outage has become clear.
    /// - Returns: whether another request may follow at once.
    private func pace(_ destination: Destination, after verdict: Verdict, _ now: Int64) -> Bool {
        let goesOn = paidAt < now + Self.maxDebt
        if !goesOn || destination.breaker.isClosed && evidence.showsOutage(now) {
            destinations.failed(destination, verdict, notBefore: 0, isOwn: false, now)
            interruptedAt = now - 1
            if goesOn { destination.breaker.hurry(now) }
        } else {
            destination.breaker.releaseProbe(now)
        }
        return goesOn
    }

    private func retry(_ delivery: Delivery, withWitness: Bool, _ now: Int64) {
        if withWitness {
            delivery.history.witnessDueAt = now
            return retries.add(delivery, until: now)
        }
        let timeout = (evidence.firstRefusal(of: delivery.rows[0]) ?? now) + evidence.timeout
        retries.add(refused: delivery, notAfter: timeout > now ? timeout : .max, now)
    }
}
