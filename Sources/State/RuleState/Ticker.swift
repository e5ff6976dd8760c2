import Buffers
import RowQueue
import Windows

/// Sends the leader's time through a state's inputs, so that a backlog cannot look like silence. Confined to the worker's thread.
final class Ticker {
    private static let interval: Int64 = 1000
    private static let minInterval: Int64 = 100

    private let queues: StateQueues
    private var inFlight: Pending<Bool>?
    /// Of the last record, by the monotonic and by the wall clock.
    private var sent: (now: Int64, wall: Int64)?

    init(_ queues: StateQueues) { self.queues = queues }

    var isInFlight: Bool { inFlight != nil }
    var hasAnswer: Bool { inFlight?.answer != nil }

    func takeConfirmation() throws(StateQueues.Interruption) {
        guard let isCommitted = inFlight?.answer else { return }
        inFlight = nil
        guard isCommitted else { throw .outdated }
    }

    /// - Parameter definition: replaces the stored one.
    func send(_ kind: StateInput.Kind, at time: ClockReading, definition: [UInt8]? = nil) {
        assert(inFlight == nil, "One tick is in flight.")
        let queue = queues.name.queue(.inputs)
        let block = OutputBuffer()
        block.append(InputWriter.format)
        StateInput(kind, at: time.wall).appendHead(to: block)
        let batch = RowLogBatch()
        if let definition { batch.setMetadata(definition, of: queue) }
        batch.append(block.bytes, to: queue)
        sent = (time.now, time.wall)
        inFlight = queues.submit(batch)
    }

    /// Sends a tick if one is due.
    /// - Returns: the monotonic time at which to be called again.
    func tick(for state: StateOperator, at time: ClockReading) -> Int64 {
        guard inFlight == nil else { return .max }
        let last = sent ?? (now: time.now - Self.interval, wall: 0)
        var due = state.needsTicks ? last.now + Self.interval : Int64.max
        if let deadline = state.nextDeadline {
            // A tick for it may be waiting in the queue.
            let earliest = last.now + (deadline > last.wall ? Self.minInterval : Self.interval)
            due = min(due, max(earliest, time.now + deadline - time.wall))
        }
        // The wall clock may be set meanwhile.
        guard due <= time.now else { return due == .max ? due : min(due, time.now + Self.interval) }
        send(.tick, at: time)
        return .max
    }
}
