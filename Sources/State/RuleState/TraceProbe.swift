import Buffers
import Windows

/// Where a rule has a message, a window or an alarm whose outcome is not recorded yet.
package enum StatePlace: String, Sendable, Codable {
    case inputs
    /// The window is open, the alarm has not ended, or the message waits for its turn.
    case state
    /// Its outcome is on the way to the rule's actions and the archive.
    case results
    /// It was not found, but the state is being loaded, or a queue cannot be read in full.
    case unknown
    case nowhere
}

/// Looks for an id in the states of one rule. Confined to the worker's thread.
struct TraceProbe {
    private enum Finding: Equatable {
        case found, absent
        /// At a limit, or at an entry that is not on disk yet. For inputs, it has the time of the last block.
        case stopped(at: Int64?)
    }

    private static let readBytes = 1 << 20
    /// The search holds up all stateful rules, and a queue may have a gigabyte.
    private static let maxBytes = 16 << 20
    /// Milliseconds by which the inputs of several nodes may be out of order.
    private static let maxSkew: Int64 = 2000

    private let id: StateTraceID
    /// Only a message can be an input.
    private let isMessage: Bool
    /// As inputs and notes have it.
    private let stored: [UInt8]

    init(_ id: StateTraceID, isMessage: Bool) {
        self.id = id
        self.isMessage = isMessage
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
                let results = try search(queues.results, of: queues, limit: Self.maxBytes)
                if results == .found { return .results }
                let inputs = isMessage ? try search(queues.inputs, of: queues, limit: Self.maxBytes) : .absent
                if isQueued(inputs) { return .inputs }
                if version.run == nil || results != .absent || inputs != .absent { place = .unknown }
            } catch { place = .unknown }
        }
        return place
    }

    /// The queue is in order of time, so a message that is newer than the part that was searched is in the rest.
    private func isQueued(_ inputs: Finding) -> Bool {
        switch inputs {
        case .found: true
        case .absent: false
        case .stopped(let time): time.map { $0 - Self.maxSkew <= id.high } ?? false
        }
    }

    private func search(_ queue: UInt64, of queues: StateQueues, limit: Int) throws(StateQueues.Interruption) -> Finding
    {
        var (position, bytes, isFound, time) = (UInt64(0), 0, false, Int64?.none)
        while let span = try queues.span(of: queue, from: position, bytes: Self.readBytes) {
            let isComplete = try queues.read(span, of: queue) { entry in
                bytes += entry.body.count
                isFound = isFound || matches(entry.body)
                var input = StoredReader(Bytes(rebasing: entry.body.dropFirst()))
                if queue == queues.inputs { time = StateInput(&input)?.time ?? time }
            }
            guard !isFound else { return .found }
            guard isComplete, bytes < limit else { return .stopped(at: time) }
            position = span.upperBound
        }
        return .absent
    }

    private func matches(_ bytes: Bytes) -> Bool { stored.withUnsafeBytes(bytes.hasBytes) }
}
