import Logging
import RowQueue

/// What a probe has found.
struct ProbeResult {
    /// A failure is forgotten after this time, since nothing shows that it has ended.
    private static let failureLifetime: Int64 = 20 * .second

    let failure: String?
    /// Monotonic nanoseconds.
    let time: Int64

    func state(at now: Int64) -> QueueHealth.Connection? {
        guard let failure else { return .connected }
        return now - time < Self.failureLifetime ? .disconnected(reason: failure) : nil
    }
}

/// One version's sink: opens it with backoff, and runs its tests and probes. Confined to the worker's thread.
final class SinkConnection {
    private static let probeInterval: Int64 = 5 * .second

    /// Nil until it is open.
    private(set) var sink: (any Sink)?
    /// Of the last probe.
    private(set) var probed: ProbeResult?

    private let version: SinkVersion
    private let context: SinkContext
    private let control: WorkerControl
    private var opening: (any Sink)?
    private var failures = 0
    private var nextOpening: Int64 = 0
    private var nextProbe: Int64 = 0
    private var tests: [TestCall] = []

    init(_ version: SinkVersion, _ context: SinkContext, _ control: WorkerControl) {
        self.version = version
        var context = context
        context.settings = version.settings
        self.context = context
        self.control = control
    }

    /// - Returns: the state that an attempt to open it has shown.
    func openIfDue(_ now: Int64) -> QueueHealth.Connection? {
        guard sink == nil, now >= nextOpening else { return nil }
        do throws(SinkFailure) {
            let made = if let opening { opening } else { try version.definition.makeSink(context) }
            opening = made
            control.publish(controls: made.controls)
            try made.open()
            sink = opening.take()
            failures = 0
            return made.connectsOnOpen ? .connected : nil
        } catch {
            nextOpening = now + min(50 * .millisecond << min(failures, 10), 5 * .second)
            failures += 1
            // The sink of a removed action may have the file for another moment.
            return failures >= 3 ? .disconnected(reason: error.reason) : nil
        }
    }

    /// - Returns: when to be called again.
    func tick(_ now: Int64) -> Int64 { sink.map { $0.tick(now: now) ?? .max } ?? nextOpening }

    /// Ends the delays before the next attempt to open it, and those of the sink itself.
    func endBackoff() {
        nextOpening = 0
        sink?.endBackoff()
    }

    func probe(_ now: Int64) {
        guard let sink, now >= nextProbe else { return }
        nextProbe = .max
        sink.probe { [unowned self] reason in
            probed = ProbeResult(failure: reason, time: control.runtime.nanoseconds)
            nextProbe = control.runtime.nanoseconds + Self.probeInterval
            control.wake()
        }
    }

    func send(_ test: TestCall, observer: any WriteObserver) {
        guard let sink, test.format === version.format else {
            return test.finish("the action has changed or is not open; try again")
        }
        tests.append(test)
        sink.write(test.batch, completion: WriteCompletion(observer: observer, batch: test.batch))
    }

    /// - Returns: whether the batch was a test's.
    func finishTest(_ batch: SinkBatch, _ outcome: WriteOutcome) -> Bool {
        guard let index = tests.firstIndex(where: { $0.batch === batch }) else { return false }
        tests.remove(at: index).finish(outcome.verdict.reason ?? "the sink has logged no request")
        return true
    }

    /// Cancels all writes. It opens again when that is asked for.
    func close() {
        (sink.take() ?? opening.take())?.close()
        control.publish(controls: nil)
        for test in exchange(&tests, with: []) { test.finish("the action has changed; try again") }
        nextProbe = 0
    }
}
