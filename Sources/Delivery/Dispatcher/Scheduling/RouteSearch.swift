import RowQueue

/// Gathers ``RouteEvidence`` for requests that end as ``Verdict/Fault/undecided``, and schedules their retries. Confined to the
/// worker's thread. [ADR-0037]
///
/// Other rows give the evidence. If order holds them all back, a refused batch sends one of them in its own place, as a
/// *witness*. A witness overtakes rows if the receiver recovers just before it. So each follows directly on a refusal of the
/// batch, and all but the first two are spaced out. A witness that has overtaken an accepted row is sent again in its turn.
final class RouteSearch {
    enum Decision {
        case fail
        /// So many of the first rows are to be sent at once, without the others.
        case split(Int)
        /// The retry is scheduled.
        case wait
    }

    /// After an accepted request, so many witnesses are sent without a delay.
    private static let promptWitnesses = 2
    /// The pause after those, in which a short outage ends.
    private static let firstWitnessPause: Int64 = 3 * .second
    /// The shortest pause after each later witness.
    private static let witnessPause: Int64 = .second / 4
    /// A pause is also at least this multiple of the time that the witness took.
    private static let witnessPauseFactor: Int64 = 20
    /// How far ``pacedUntil`` may be in the future before the breaker holds requests back. This allows a burst.
    private static let burstTime: Int64 = 32 * .second
    /// The rows behind a batch among which a witness is chosen.
    private static let maxDepth = 4096

    private(set) var evidence = RouteEvidence()
    private let settings: WorkerSettings
    private let ledger: RowLedger
    private let lanes: RowLanes
    private let destinations: Destinations
    private let retries: RetryQueue
    /// When the refused requests so far would end if they were sent at the steady rate: 8 a second, or 2 as probes.
    private var pacedUntil = Int64.min
    /// The witnesses since the last accepted request.
    private var witnesses = 0
    private var nextWitnessAt = Int64.min
    /// The batch that had the last of them. Only its retries are brought forward for the next one.
    private var searcher: Delivery?
    /// By lane, the accepted witnesses that have overtaken no accepted row so far, with their requests. They stay in the lane.
    private var arrived: [UInt64: [DeliveryID: SinkBatch]] = [:]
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

    /// The batch's request has had a final outcome.
    func noteAnswer(to delivery: Delivery, _ verdict: Verdict, _ now: Int64) {
        guard settings.batchesAreRequests, delivery.batch.lastAttempt?.wasSent == true else { return }
        evidence.noteAccepted(delivery.witness.map { [$0.row] } ?? delivery.rows, startedAt: delivery.batch.startedAt)
        (pacedUntil, interruptedAt) = (.min, now)
        (witnesses, nextWitnessAt, searcher) = (0, .min, nil)
        guard !arrived.isEmpty, verdict == .delivered, delivery.witness == nil else { return }
        for lane in lanes.lanes(of: delivery) { arrived[lane.key] = nil }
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
        // The requests for a few rows are not limited, since `RouteEvidence.timeout` ends them.
        if goesOn, evidence.suggestsOutage {
            pacedUntil = max(pacedUntil, now) + .second / (destination.breaker.isClosed ? 8 : 2)
        }
        // The receiver could not recognise the parts of a batch that it has stored.
        if goesOn, rows.count > 1, !delivery.history.mayBeStored { return .split(1) }
        if goesOn, nextWitnessAt <= now, witness(for: delivery, at: destination) != nil {
            scheduleWitness(for: delivery, now)
        } else {
            retry(delivery, at: destination, now)
        }
        return .wait
    }

    // MARK: Witnesses

    private func scheduleWitness(for delivery: Delivery, _ now: Int64) {
        witnesses += 1
        if witnesses >= Self.promptWitnesses {
            nextWitnessAt = now + (witnesses == Self.promptWitnesses ? Self.firstWitnessPause : Self.witnessPause)
        }
        searcher = delivery
        delivery.history.witnessDueAt = now
        // It goes ahead of other retries, whose refusals could open the breaker again.
        retries.add(delivery, until: .min)
    }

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

    /// - Parameter failRow: passes the witness to the ledger, if the receiver has refused it permanently.
    func endWitness(
        of delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64,
        failRow: (QueuedRow) -> Void
    ) {
        guard let witness = delivery.witness else { preconditionFailure("The batch has sent a witness.") }
        defer { removeWitness(of: delivery) }
        guard verdict.fault != nil else {
            noteAnswer(to: delivery, verdict, now)
            destinations.succeeded(destination, startedAt: delivery.batch.startedAt, now)
            retries.noteSuccess()
            if verdict == .delivered {
                let request = SinkBatch()
                request.attempt = delivery.batch.attempt
                if let last = delivery.batch.lastAttempt { request.note(last) }
                arrived[lanes.key(of: witness.row), default: [:]][witness.row.frame.id] = request
            } else {
                lanes.end(witness.row, failRow)
            }
            return retries.add(delivery, until: now)
        }
        evidence.noteRefusal(of: [witness.row], now)
        if witnesses >= Self.promptWitnesses {
            nextWitnessAt = max(nextWitnessAt, now + Self.witnessPauseFactor * (now - witness.dueAt))
        }
        _ = pace(destination, after: verdict, now)
        retry(delivery, at: destination, now)
    }

    /// The batch's rows become dead letters. The accepted witnesses that are next in its lanes count as delivered.
    func endArrivedWitnesses(behind delivery: Delivery) {
        guard !arrived.isEmpty else { return }
        for lane in lanes.lanes(of: delivery) {
            while let row = lane.rows.first, let request = arrived[lane.key]?.removeValue(forKey: row.frame.id) {
                lanes.endFirst(of: lane) { ledger.deliver($0, of: request) }
            }
            if arrived[lane.key]?.isEmpty == true { arrived[lane.key] = nil }
        }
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
        let rows = lanes.lanes(of: delivery).lazy.flatMap(\.rows).prefix(Self.maxDepth)
        return evidence.leastTried(among: rows.filter { self.arrived[self.lanes.key(of: $0)]?[$0.frame.id] == nil })
    }

    // MARK: Pacing

    /// Opens the breaker if too many requests were refused, or an outage has become clear.
    /// - Returns: whether another request may follow at once.
    private func pace(_ destination: Destination, after verdict: Verdict, _ now: Int64) -> Bool {
        let goesOn = pacedUntil < now + Self.burstTime
        if !goesOn || destination.breaker.isClosed && evidence.showsOutage(now) {
            destinations.failed(destination, verdict, notBefore: 0, isOwn: false, now)
            interruptedAt = now - 1
            if goesOn { destination.breaker.hurry(now) }
        } else {
            destination.breaker.releaseProbe(now)
        }
        return goesOn
    }

    private func retry(_ delivery: Delivery, at destination: Destination, _ now: Int64) {
        let timeout = (evidence.firstRefusal(of: delivery.rows[0]) ?? now) + evidence.timeout
        var latest = timeout > now ? timeout : .max
        if searcher === delivery, witness(for: delivery, at: destination)?.isRepeat == false {
            // It comes a little late, so that other batches get a turn too.
            latest = min(latest, max(now, nextWitnessAt + Self.witnessPause))
        }
        retries.add(refused: delivery, notAfter: latest, now)
    }
}
