import Buffers
import Dispatch
import RuleEngine
import Synchronization

/// One request that an operator asked for. It bypasses the queue, the counters, a pause and the retries.
///
/// `@unchecked Sendable`: the batch passes from the caller to the worker's thread, and back after the semaphore.
final class TestDelivery: @unchecked Sendable {
    let batch = SinkBatch()
    /// With secrets masked.
    let request: RequestPreview?
    private let done = DispatchSemaphore(value: 0)

    /// - Parameter row: a JSON object.
    init(row: String, _ renderer: any RecordRenderer, _ appender: SinkAppender) throws(SinkFailure) {
        let context = EvaluationContext(node: "")
        let value: Value
        do { value = try JSON.decode(try context.arena.string(row).bytes, in: context.arena) } catch {
            throw SinkFailure("the row is not JSON: \(error.explanation)")
        }
        guard value.kind == .object else { throw SinkFailure("the row must be a JSON object") }
        let nothing = Bytes(start: nil, count: 0)
        appender.append(
            row: value, use: RuleUse(ruleID: "test", undefinedAs: .text),
            event: RecordContext(timestamp: WallClock.microseconds / 1000, clientID: nothing, topic: nothing),
            context: context)
        if let error = context.actionFailure { throw SinkFailure("the row cannot be rendered: \(error.explanation)") }
        let chunk = appender.takeChunk()
        chunk.forEachRecord { [batch] in batch.items.append(SinkBatch.Item(record: $0, chunk: -1, lane: -1)) }
        batch.ownChunk = chunk
        batch.attempt = 1
        request = renderer.maskedRequest(batch[0])
        batch.testCompletion = { [done] in done.signal() }
    }

    /// - Returns: nil if the deadline passes first.
    func wait(seconds: Int) -> DeliveryAttempt? {
        done.wait(timeout: .now() + .seconds(seconds)) == .success ? batch.lastAttempt : nil
    }
}
