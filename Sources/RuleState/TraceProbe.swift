import Buffers
import RuleEngine

/// Where a rule has a message, a window or an alarm whose outcome is not recorded yet.
package enum StatePlace: String, Sendable, Codable {
    case inputs
    /// The window is open, the alarm has not ended, or the message waits for its turn.
    case state
    /// Its outcome is on the way to the rule's actions and the archive.
    case results
    /// It is in no queue, and the state is being loaded or unreadable.
    case unknown
    case nowhere
}

/// Looks for an id in the states of one rule. Confined to the worker's thread.
struct TraceProbe {
    private static let readBytes = 1 << 20
    /// The search holds up all stateful rules, and an input queue may have a gigabyte.
    private static let maxInputBytes = 16 << 20
    /// Milliseconds by which the inputs of several nodes may be out of order.
    private static let maxSkew: Int64 = 2000

    private let id: StateTraceID
    /// As inputs and notes have it.
    private let stored: [UInt8]

    init(_ id: StateTraceID) {
        self.id = id
        stored = OutputBuffer.encode { output in
            output.append(littleEndian: id.high)
            output.append(littleEndian: id.low)
        }
    }

    func place(in versions: [StateSupervisor]) -> StatePlace {
        if versions.contains(where: { $0.run?.state.holds(id) == true }) { return .state }
        var place = StatePlace.nowhere
        for version in versions {
            do throws(StateQueues.Interruption) {
                if version.run?.hasUnconfirmed(where: matches) == true { return .results }
                guard let queues = version.queues else { continue }
                if try search(queues.results, of: queues, limit: .max).isFound { return .results }
                if try isAmongInputs(of: queues) { return .inputs }
                if version.run == nil { place = .unknown }
            } catch { place = .unknown }
        }
        return place
    }

    /// The queue is in order of time, so a message that is newer than the part that was searched is in the rest.
    private func isAmongInputs(of queues: StateQueues) throws(StateQueues.Interruption) -> Bool {
        let (isFound, reached) = try search(queues.inputs, of: queues, limit: Self.maxInputBytes)
        return isFound || reached.map { $0 - Self.maxSkew <= id.high } == true
    }

    /// - Returns: also the time of the last block of inputs, if the limit has ended the search.
    private func search(_ queue: UInt64, of queues: StateQueues, limit: Int) throws(StateQueues.Interruption) -> (
        isFound: Bool, reached: Int64?
    ) {
        var (position, bytes, isFound, time) = (UInt64(0), 0, false, Int64?.none)
        while !isFound, let span = try queues.span(of: queue, from: position, bytes: Self.readBytes) {
            guard bytes < limit else { return (false, time) }
            let isComplete = try queues.read(span, of: queue) { entry in
                bytes += entry.body.count
                isFound = isFound || matches(entry.body)
                var input = StoredReader(Bytes(rebasing: entry.body.dropFirst()))
                if queue == queues.inputs { time = StateInput(&input)?.time ?? time }
            }
            // The entries that are not on disk yet are the newest.
            guard isComplete || isFound else { throw .outdated }
            position = span.upperBound
        }
        return (isFound, nil)
    }

    private func matches(_ bytes: Bytes) -> Bool { stored.withUnsafeBytes(bytes.hasBytes) }
}
