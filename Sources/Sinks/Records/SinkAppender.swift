package import Buffers
package import RuleEngine
package import Storage

/// A shard's end of a sink: renders rows into frames and hands them over once per tick.
///
/// Confined to its shard's thread. Nothing here waits; the only lock is taken once per hand-over.
package final class SinkAppender {
    private let inbox: SinkInbox
    private let renderer: any RecordRenderer
    private let rowStorage: RowStorage
    private let order: DeliveryOrder
    private let records: RecordStore
    /// The sink's id.
    package let sink: String
    private let idHigh = UInt64.random(in: .min ... .max)
    private var idLow: UInt64 = 0
    private var chunk = RecordChunk()
    private var tally = AppendTally()
    private var templates: TemplateContext?
    private var lastUse: RuleUse?
    /// Whether its records are to be in the log before they are handed over.
    package let isStored: Bool
    /// Its number in the ``RecordStore``, once it has stored something.
    private var source: Int?
    /// By use, what stands for it in the notes of the queue.
    private var notes: [Int: UInt32] = [:]
    /// The chunk's beginning that the log has had.
    private var storedBytes = 0
    private let replicator: RowReplicator?
    /// Whether a QoS 1 or 2 message is refused if its rows cannot be replicated.
    package let requiresReplication: Bool
    /// Set while the chunk's records are meant for the cluster's log.
    private var log: (any RowLog)?
    private var orderSeed: UInt64 = 0

    init(
        inbox: SinkInbox, renderer: any RecordRenderer, settings: WorkerSettings, records: RecordStore,
        sink: SinkIdentity
    ) {
        self.inbox = inbox
        self.renderer = renderer
        rowStorage = renderer.rowStorage
        order = settings.order
        isStored = settings.isStored
        self.records = records
        self.sink = sink.id
        requiresReplication = settings.requiresReplication
        replicator =
            settings.isStored && settings.replication != .never
            ? RowReplicator(records.replicated, sink: sink, inbox: inbox, renderer: renderer) : nil
    }

    /// Whether the operator chose to slow publishers down when the queue is full.
    package var canCongest: Bool { inbox.canCongest }
    /// Whether the queue is full and the operator chose to slow publishers down; any thread.
    package var isCongested: Bool { inbox.holdsPublishers }

    /// Whether so much has been rendered that it should be handed over whatever else is to come.
    package var isFull: Bool { chunk.buffer.count >= RecordChunk.size }

    /// Renders one row. Of one that fails nothing is kept: it is counted, and the context's `actionFailure` says why.
    ///
    /// - Parameter context: the shard's, whose arena holds the row.
    /// - Returns: true when there was nothing to hand over before: the shard then puts this appender on its dirty list.
    @discardableResult
    package func append(row: Value, use: RuleUse, event: RecordContext, context: EvaluationContext) -> Bool {
        let wasClean = tally.isEmpty
        idLow &+= 1
        let id = DeliveryID(high: idHigh, low: idLow)
        do throws(EvaluationError) { try render(row, use, event, id, orderKey: nil, context) } catch {
            tally.addFailure(use.index, error)
            context.actionFailure = error
        }
        return wasClean
    }

    /// Renders the row of a dead letter, which keeps its id, time and order key.
    /// - Returns: why the row cannot be rendered; it is not counted then.
    func append(
        row: Value, replacing record: SinkRecord, use: RuleUse, isForwarded: Bool, context: EvaluationContext
    ) -> EvaluationError? {
        let origin = RecordOrigin(record)
        let nothing = Bytes(start: nil, count: 0)
        var event = RecordContext(timestamp: record.eventMilliseconds, clientID: nothing, topic: nothing)
        event.messageID = origin.messageID
        event.isDeadLetter = isForwarded || origin.isDeadLetter
        event.requeuedAt = WallClock.microseconds / 1000
        // A file's lanes are its paths.
        let key: UInt64? = if case .target = order { nil } else { record.header.orderKey }
        do throws(EvaluationError) { try render(row, use, event, record.id, orderKey: key, context) } catch {
            return error
        }
        return nil
    }

    /// Appends a dead letter that does not hold its row, as it was rendered.
    func append(copyOf record: SinkRecord, use: RuleUse) {
        var header = record.header
        header.use = UInt32(use.index)
        header.place = .none
        chunk.append(record, header, target: [])
        tally.add(use.index)
    }

    /// The bytes that the next hand-over brings.
    var pendingBytes: Int { chunk.buffer.count }

    /// Takes what was rendered, instead of handing it over.
    func takeChunk() -> RecordChunk {
        tally.removeAll()
        return exchange(&chunk, with: RecordChunk())
    }

    @inline(__always)
    private func render(
        _ row: Value, _ use: RuleUse, _ event: RecordContext, _ id: DeliveryID, orderKey key: UInt64?,
        _ context: EvaluationContext
    ) throws(EvaluationError) {
        let buffer = chunk.buffer
        let mark = buffer.count
        if mark == 0 { chooseLog() }
        buffer.reserve(RecordHeader.size)
        buffer.advance(RecordHeader.size)
        do throws(EvaluationError) {
            let templates = templateContext(use, event, id, context)
            let parts = try renderer.render(row: row, use: use, into: buffer, context: templates)
            let target = Bytes(rebasing: buffer.bytes[(mark + RecordHeader.size)...].prefix(parts.target))
            let key = if let key { key } else { try orderKey(row, event, target, templates) }
            let body = buffer.count - mark - RecordHeader.size - parts.target - parts.headers
            var header = RecordHeader(
                targetLength: UInt32(parts.target), headersLength: UInt32(parts.headers), bodyLength: UInt32(body),
                orderKey: key, eventMilliseconds: event.timestamp, id: id, use: UInt32(use.index))
            if rowStorage != .none {
                try RecordOrigin.append(row, rowStorage, use, event, to: buffer)
                header.hasOrigin = 1
            }
            chunk.endRecord(at: mark, header)
            tally.add(use.index)
        } catch {
            buffer.truncate(to: mark)
            throw error
        }
    }

    private func chooseLog() {
        log = replicator?.rows.log.flatMap { $0.isReplicated ? $0 : nil }
        orderSeed = log == nil ? records.orderSeed : RowReplicator.orderSeed
    }

    /// Moves what has been rendered since the last call into commands for the cluster's log. The leader delivers it.
    /// - Parameter isAwaited: an acknowledgement depends on some of it.
    /// - Returns: false if it stays for ``store(into:begin:)``.
    package func replicate(into commands: OutputBuffer, isAwaited: Bool) -> Bool {
        let buffer = chunk.buffer
        guard let log, let replicator, buffer.count > storedBytes else { return false }
        guard !log.refusesWrites || isAwaited && requiresReplication else {
            replicator.rows.noteFallback()
            return false
        }
        var offset = storedBytes
        while offset < buffer.count {
            let record = SinkRecord(start: buffer.start + buffer.head + offset)
            offset += record.length
            replicator.encode(record, for: log, to: commands)
            tally.transfer(Int(record.header.use))
        }
        buffer.truncate(to: storedBytes)
        return true
    }

    /// Gives what was rendered to the worker. Cheap when there is nothing.
    package func handOver() {
        guard !tally.isEmpty else { return }
        inbox.accept(&chunk, tally)
        tally.removeAll()
        storedBytes = 0
    }

    /// Puts what has been rendered since the last call into a batch for the log, which is to be committed before the hand-over.
    /// - Parameter begin: begins a message in the batch, whose bytes the closure appends.
    /// - Throws: when the log takes nothing: the rest is in memory alone.
    package func store(
        into batch: StoreBatch, begin: (_ body: (OutputBuffer) -> Void) throws(StorageError) -> Void
    ) throws(StorageError) {
        let buffer = chunk.buffer
        guard isStored, buffer.count > storedBytes else { return }
        defer { storedBytes = buffer.count }
        guard let source = try source(in: batch) else { return }
        let queue = records.source(source).queue
        var offset = storedBytes
        while offset < buffer.count {
            let record = SinkRecord(start: buffer.start + buffer.head + offset)
            var header = record.header
            offset += Int(header.length)
            let note = try note(of: Int(header.use), source, in: batch)
            if renderer.attempt == AttemptNumber.mark {
                // For who reads it back in another life.
                header.holdsAttempt = 1
                record.replace(header)
            }
            try begin { $0.append(Bytes(start: record.start, count: record.length)) }
            header.place = StoredPlace(source: source, position: batch.addTarget(queue, note: note))
            batch.endMessage()
            record.replace(header)
        }
    }

    private func source(in batch: StoreBatch) throws(StorageError) -> Int? {
        if let source { return source }
        source = try records.makeSource(sink: sink, target: renderer.constantTarget ?? [], in: batch)
        if let source { inbox.own(sources: [source]) }
        return source
    }

    private func note(of use: Int, _ source: Int, in batch: StoreBatch) throws(StorageError) -> UInt32 {
        if let known = notes[use] { return known }
        let note = try records.add(inbox.key(ofUse: use), to: source, in: batch)
        notes[use] = note
        return note
    }

    private func templateContext(
        _ use: RuleUse, _ event: RecordContext, _ id: DeliveryID, _ context: EvaluationContext
    ) -> TemplateContext {
        let templates: TemplateContext
        if let known = self.templates, known.arena === context.arena {
            templates = known
        } else {
            templates = TemplateContext(arena: context.arena, attempt: renderer.attempt)
            self.templates = templates
            lastUse = nil
        }
        if use !== lastUse {
            lastUse = use
            templates.ruleID = use.ruleID
            templates.undefinedAs = use.undefinedAs
            templates.payloadEncoding = use.payloadEncoding
        }
        templates.eventMilliseconds = event.timestamp
        templates.utcOffset = renderer.utcOffset(at: event.timestamp)
        if renderer.showsDeliveryID { templates.deliveryID = id.text }
        return templates
    }

    private func orderKey(
        _ row: Value, _ event: RecordContext, _ target: Bytes, _ templates: TemplateContext
    ) throws(EvaluationError) -> UInt64 {
        switch order {
        case .none, .total: 0
        case .client: orderHash(event.clientID, seed: orderSeed)
        case .topic: orderHash(event.topic, seed: orderSeed)
        case .target: orderHash(target, seed: orderSeed)
        case .key(let template): orderHash(try template.bytes(row: row, context: templates), seed: orderSeed)
        }
    }
}

/// What an appender did since its last hand-over, for each rule.
struct AppendTally {
    private(set) var uses: [(use: Int, rendered: Int, failed: Int, transferred: Int)] = []
    private(set) var lastError: EvaluationError?

    var isEmpty: Bool { uses.isEmpty }
    var rendered: Int { uses.reduce(0) { $0 + $1.rendered } }

    mutating func add(_ use: Int) { uses[slot(use)].rendered += 1 }

    /// A rendered record has gone to the cluster's log.
    mutating func transfer(_ use: Int) {
        let slot = slot(use)
        uses[slot].rendered -= 1
        uses[slot].transferred += 1
    }

    mutating func addFailure(_ use: Int, _ error: EvaluationError) {
        uses[slot(use)].failed += 1
        lastError = error
    }

    mutating func removeAll() {
        uses.removeAll(keepingCapacity: true)
        lastError = nil
    }

    private mutating func slot(_ use: Int) -> Int {
        for (index, entry) in uses.enumerated() where entry.use == use { return index }
        uses.append((use, 0, 0, 0))
        return uses.count - 1
    }
}
