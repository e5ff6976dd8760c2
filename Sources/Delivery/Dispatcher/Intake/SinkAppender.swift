package import Buffers
package import RowQueue
package import RuleEngine
package import Storage

/// A shard's end of a sink: it renders rows, writes them to a log, and hands them over once per tick. Confined to its shard's
/// thread. It takes the inbox's lock once per hand-over, and never waits for the worker.
package final class SinkAppender {
    /// Whether its rows are to be in a log before they are handed over.
    package let isStored: Bool
    /// Whether a QoS 1 or 2 message is refused if its rows cannot be replicated.
    package let requiresReplication: Bool
    /// See ``ActionQueue/storedNames``.
    package private(set) lazy var storedNames = queue.storedNames
    /// A hash of the action's name and destination: equal on all nodes, wherever the action stands in its rule.
    package private(set) lazy var targetHash = stableHash(text: queue.action.name ?? "", seed: queue.action.destination)
    package let sinkID: String
    /// See ``SinkDefinition/archiveKey``.
    package let archiveKey: UInt64
    /// See ``SinkDefinition/takesPackedRows``.
    package let takesPackedRows: Bool
    /// Whether its rows need a ``RowEvent/replyRequest``.
    package let replies: Bool
    /// Of the row that it was given last.
    package private(set) var lastID: DeliveryID

    let encoder: RowEncoder
    private let inbox: SinkInbox
    private let queue: ActionQueue
    private let writer: QueueWriter?
    private let onFull: FullPolicy
    private var chunk = RowChunk()
    /// The frames that it has dropped, for the inbox to count and trace.
    private let overflow = OutputBuffer()
    private var tally = AppendTally()
    private var isDirty = false
    /// The beginning of the chunk that has been written to the local log.
    private var storedBytes = 0
    /// The frames after these that have a ``RowEvent/requiredEpoch``, by where they begin in the chunk.
    private var conditions: [(offset: Int, epoch: UInt64)] = []
    /// They are the rows of a connection's events. [ADR-0067]
    private var isOrderedByLog = false
    /// Where the last frame begins in the chunk; nil if it was dropped.
    private var lastFrame: Int?
    /// The last value of ``lastID`` whose row has failed without an outcome to come.
    private var failedID: DeliveryID?
    private lazy var recordsUse = inbox.withBuffer {
        $0.uses.index(of: UseKey(ruleID: RowInjector.recordsRuleID, place: RowInjector.place))
    }

    init(
        _ version: SinkVersion, _ inbox: SinkInbox, _ queue: ActionQueue, runtime: any Runtime,
        nanoseconds: NanosecondCounter? = nil
    ) {
        self.inbox = inbox
        self.queue = queue
        isStored = version.settings.isStored
        requiresReplication = version.settings.requiresReplication
        onFull = version.settings.onFull
        encoder = RowEncoder(version.format, nanoseconds: nanoseconds)
        sinkID = version.definition.id
        archiveKey = version.definition.archiveKey
        takesPackedRows = version.definition.takesPackedRows
        replies = version.definition.reply != nil || version.definition.storesReplyRequests
        lastID = DeliveryID(high: runtime.random(), low: 0)
        chunk.format = version.format
        writer =
            isStored
            ? QueueWriter(queue, format: version.format.stored, policy: version.settings.replication) { use in
                inbox.withBuffer { $0.uses.keys[use] }
            } : nil
    }

    /// Whether it has so many rows that they should be handed over before the tick ends.
    package var isFull: Bool { chunk.buffer.count + overflow.count >= RowChunk.size }

    /// The bytes that the next hand-over brings.
    var pendingBytes: Int { chunk.buffer.count }

    /// Whether the trace is to show the last row as queued, since its worker records its outcome. An archive's does not.
    package var isLastRowQueued: Bool { failedID != lastID }

    /// Renders one row. If that fails, the context's `actionFailure` says why. Unless the action's `on_error` takes the event, the
    /// row is then queued unrendered, and its worker makes it a dead letter.
    /// - Parameter context: the shard's, whose arena holds the row.
    /// - Returns: true if there was nothing to hand over, so that the shard has to list this appender.
    @discardableResult
    package func append(row: Value, use: RuleUse, event: RowEvent, context: EvaluationContext) -> Bool {
        lastID.low &+= 1
        var event = event
        if archiveKey != 0 { event.archives = 0 }
        let isDropped = event.isExpendable && dropsExpendableRow(isQoS0: event.isQoS0)
        let output = isDropped ? overflow : chunk.buffer
        let mark = output.count
        do throws(EvaluationError) {
            try encoder.append(row, use, event, id: event.deliveryID ?? lastID, in: context.arena, to: output)
            lastFrame = isDropped ? nil : mark
        } catch {
            append(unrendered: row, use, event, error, in: context.arena, to: output)
            context.actionFailure = error
        }
        if event.requiredEpoch != 0, isStored, !isDropped, output.count > mark {
            conditions.append((mark, event.requiredEpoch))
            isOrderedByLog = !event.isExactlyOnce
        }
        return !exchange(&isDirty, with: true)
    }

    /// Queues a row that the caller packs for an archive, whose queue is local and has one order.
    /// - Returns: as ``append(row:use:event:context:)``.
    package func append(use: RuleUse, event: RowEvent, packing pack: (OutputBuffer) -> Void) -> Bool {
        assert(takesPackedRows, "Other sinks render their rows.")
        lastID.low &+= 1
        let isDropped = event.isExpendable && dropsExpendableRow(isQoS0: event.isQoS0)
        let output = isDropped ? overflow : chunk.buffer
        let mark = output.count
        output.reserve(RowHeader.size)
        output.advance(RowHeader.size)
        pack(output)
        var header = RowHeader(
            targetLength: 0, headersLength: 0, bodyLength: output.count - mark - RowHeader.size, orderKey: 0,
            eventMilliseconds: event.timestamp, id: lastID, use: use.index)
        header.flags = .isPacked
        output.endFrame(at: mark, header)
        lastFrame = isDropped ? nil : mark
        return !exchange(&isDirty, with: true)
    }

    /// `refuse` and `block` drop no row once it is queued, since it may have been acknowledged. Their bounds for the
    /// producers that can neither wait nor be refused apply here.
    private func dropsExpendableRow(isQoS0: Bool) -> Bool {
        guard !onFull.drops, inbox.isCongested || queue.isFullElsewhere || queue.isOverfull else { return false }
        if isQoS0 && onFull == .refuse || inbox.isBeyondShare { return true }
        return writer?.usesSharedLog(isAwaited: false) == true ? queue.isOverfull : inbox.isOverfull
    }

    @inline(never)
    private func append(
        unrendered row: Value, _ use: RuleUse, _ event: RowEvent, _ error: EvaluationError, in arena: Arena,
        to output: OutputBuffer
    ) {
        let reason = encoder.reason(for: error)
        tally.lastError = reason
        if use.hasErrorAction || archiveKey != 0 { failedID = lastID }
        guard !use.hasErrorAction else { return tally.passToErrorAction(use.index) }
        encoder.append(
            unrendered: row, use, event, id: event.deliveryID ?? lastID, reason: reason, in: arena, to: output)
        chunk.hasUnrendered = true
    }

    /// Adds to the body of an archive's last rendered row, which is not stored yet.
    package func extendLastRow(_ append: (OutputBuffer) -> Void) {
        guard let lastFrame else { return }
        assert(archiveKey != 0 && (storedBytes..<chunk.buffer.count).contains(lastFrame), "The row is still its own.")
        var header = RowFrame(start: chunk.buffer.start + chunk.buffer.head + lastFrame).header
        let later = chunk.hasUnrendered ? Array(chunk.buffer.bytes[(lastFrame + Int(header.length))...]) : nil
        chunk.buffer.truncate(to: lastFrame + header.bodyEnd)
        append(chunk.buffer)
        header.bodyLength += UInt32(chunk.buffer.count - lastFrame - header.bodyEnd)
        chunk.buffer.endFrame(at: lastFrame, header)
        if let later { chunk.buffer.append(later) }
    }

    /// Appends an archive's frame that has trace records and no row.
    /// - Returns: true if there was nothing to hand over.
    @discardableResult
    package func append(records: Bytes, at milliseconds: Int64) -> Bool {
        let wasClean = !isDirty
        let header = RowHeader(
            targetLength: 0, headersLength: 0, bodyLength: records.count + 1, orderKey: 0,
            eventMilliseconds: milliseconds,
            id: lastID, use: recordsUse)
        let isDropped = dropsExpendableRow(isQoS0: false)
        withOutput { queued in
            let output = isDropped ? overflow : queued
            let mark = output.count
            output.reserve(RowHeader.size)
            output.advance(RowHeader.size)
            output.append(UInt8(ascii: "\n"))
            output.append(records)
            output.endFrame(at: mark, header)
        }
        return wasClean
    }

    /// For frames that ``encoder`` makes of other frames.
    func withOutput<Result>(_ body: (OutputBuffer) -> Result) -> Result {
        isDirty = true
        let mark = chunk.buffer.count
        defer { if archiveKey != 0 { renumber(from: mark) } }
        return body(chunk.buffer)
    }

    /// After a restart, an archive skips ids below the last one that it has written. A traced row needs its own id.
    private func renumber(from mark: Int) {
        chunk.buffer.forEachFrame(from: mark) { frame in
            guard frame.trace == nil else { return }
            lastID.low &+= 1
            frame.update { $0.id = lastID }
        }
    }

    /// Moves the rows since the last call into commands for the shared log.
    /// - Parameter isAwaited: an acknowledgement depends on some of them.
    /// - Returns: false if they stay for ``store(into:begin:)``.
    package func replicate(into commands: OutputBuffer, isAwaited: Bool) -> Bool {
        guard let writer, chunk.buffer.count > storedBytes,
            writer.usesSharedLog(isAwaited: isAwaited, isOrderedByLog: exchange(&isOrderedByLog, with: false))
        else { return false }
        var offset = storedBytes
        var next = 0
        chunk.buffer.forEachFrame(from: storedBytes) { frame in
            if next < conditions.count, conditions[next].offset == offset {
                HolderCondition.append(epoch: conditions[next].epoch, to: commands)
                next += 1
            }
            offset += frame.length
            writer.encode(frame, to: commands)
            tally.transfer(frame.use)
        }
        assert(next == conditions.count, "Each condition has its frame.")
        conditions.removeAll(keepingCapacity: true)
        chunk.buffer.truncate(to: storedBytes)
        return true
    }

    /// Adds the rows since the last call to a batch for the local log, which is to be committed before the hand-over.
    /// - Parameter begin: begins a message in the batch, whose bytes the closure appends.
    /// - Throws: if the log refuses a row. It and those after it are in memory only.
    package func store(into batch: StoreBatch, begin: (_ body: (OutputBuffer) -> Void) throws(StorageError) -> Void)
        throws(StorageError)
    {
        guard let writer else { return }
        conditions.removeAll(keepingCapacity: true)
        try chunk.buffer.forEachFrame(from: exchange(&storedBytes, with: chunk.buffer.count)) {
            frame throws(StorageError) in
            try writer.store(frame, into: batch, begin: begin)
        }
    }

    /// Gives the rows to the worker.
    /// - Returns: false if some were dropped, because its buffer is full or it has ended.
    @discardableResult
    package func handOver() -> Bool {
        guard exchange(&isDirty, with: false) else { return true }
        let isAccepted = inbox.accept(&chunk, overflow: overflow, tally)
        overflow.removeAll()
        writer?.didCommit()
        tally.removeAll()
        conditions.removeAll(keepingCapacity: true)
        storedBytes = 0
        return isAccepted
    }
}
