import Buffers
import RowQueue
import RuleEngine
import Synchronization

/// The answer that an operator's command waits for. Any thread.
final class WorkerAnswer<Value: Sendable>: Sendable {
    private let value = Mutex<Value?>(nil)

    func give(_ answer: Value) { value.withLock { $0 = answer } }

    /// Blocks.
    /// - Returns: nil after the timeout.
    func wait(seconds: Int64, on runtime: any Runtime) -> Value? {
        let deadline = runtime.now + 1000 * seconds
        while value.withLock({ $0 == nil }), runtime.now < deadline { runtime.sleep(milliseconds: 2) }
        return value.withLock { $0 }
    }
}

/// Makes failing rows dead letters.
struct SkipCall: Sendable {
    /// A request's `webhook-id`; nil for all stuck rows.
    let id: String?
    /// The `webhook-id`s of the skipped requests.
    let answer = WorkerAnswer<[String]>()
}

/// One request that an operator has asked for. It bypasses the queue, the counters, a pause and the retries.
///
/// `@unchecked Sendable`: the caller makes it, and then only the worker's thread touches the batch.
final class TestCall: @unchecked Sendable {
    let batch = SinkBatch()
    let format: RowFormat
    /// With secrets masked.
    let request: RequestPreview?
    let answer = WorkerAnswer<Result<DeliveryAttempt, SinkFailure>>()
    private let frame = OutputBuffer()

    /// - Parameter appendFrame: renders the request's one row.
    private init(_ format: RowFormat, _ appendFrame: (OutputBuffer) throws(SinkFailure) -> Void) throws(SinkFailure) {
        self.format = format
        try appendFrame(frame)
        frame.forEachFrame { [batch] in batch.frames.append($0) }
        batch.attempt = 1
        request = format.renderer.maskedRequest(batch[0])
    }

    /// - Parameter row: a JSON object.
    convenience init(row: String, _ format: RowFormat, runtime: any Runtime) throws(SinkFailure) {
        let arena = Arena()
        let value: Value
        do { value = try JSON.decode(try arena.string(row).bytes, in: arena) } catch {
            throw SinkFailure("the row is not JSON: \(error.explanation)")
        }
        guard value.kind == .object else { throw SinkFailure("the row must be a JSON object") }
        try self.init(format) { output throws(SinkFailure) in
            do throws(EvaluationError) {
                try RowEncoder(format).append(
                    value, RuleUse(ruleID: "test", undefinedAs: .text), RowEvent(timestamp: runtime.read().wall),
                    id: DeliveryID(high: runtime.random(), low: 1), in: arena, to: output)
            } catch { throw SinkFailure("the row cannot be rendered: \(error.explanation)") }
        }
    }

    /// The row of a logged request, with its `webhook-id`.
    convenience init(repeating attempt: DeliveryAttempt, ruleID: String, _ format: RowFormat) throws(SinkFailure) {
        guard attempt.rows == 1, let capture = attempt.capture else {
            throw SinkFailure(
                "the delivery log keeps only the first row of a batch; replay the messages from the archive")
        }
        try self.init(format) { output throws(SinkFailure) in
            try capture.appendFrame(id: attempt.id, messageID: attempt.messageID, ruleID: ruleID, format, to: output)
        }
    }

    /// - Parameter reason: for a test without an attempt.
    func finish(_ reason: String) {
        answer.give(batch.lastAttempt.map { .success($0) } ?? .failure(SinkFailure(reason)))
    }
}
