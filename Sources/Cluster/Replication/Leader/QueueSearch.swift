import Buffers
import Dispatch
import Glibc
import Mesh
import Sessions
import Storage

/// Searches sessions' queues for a message, in the leader's store. Every call blocks.
package enum QueueSearch {
    package struct Result: Sendable {
        /// By epoch, the message's position.
        package var positions: [UInt64: UInt64] = [:]
        /// False if a queue was not read to its end, or there is no leader.
        package var isComplete = false
    }

    package static let maxMessages = 1_000_000
    package static let maxBytes = 256 << 20
    private static let timeoutMilliseconds = 10_000

    /// - Parameter epochs: the sessions, the most likely first.
    package static func find(id: [UInt8], in epochs: [UInt64], of service: SessionService) -> Result {
        guard let leader = service.leaderName else { return Result() }
        guard leader != service.name, let mesh = service.cluster?.mesh else { return findHere(id, epochs, service) }
        let request = OutputBuffer.encode { buffer in
            buffer.append(counted: id)
            buffer.append(list: epochs) { buffer.append(littleEndian: $0) }
        }
        let done = DispatchSemaphore(value: 0)
        nonisolated(unsafe) var result = Result()  // written once, before `done` is signalled
        mesh.call(NodeName(leader), method: .findQueued, body: request, timeoutMilliseconds: timeoutMilliseconds) {
            answer in
            defer { done.signal() }
            guard case .success(let body) = answer else { return }
            body.withUnsafeBytes { bytes in
                var input = StoredReader(bytes)
                result.isComplete = input.flag()
                for (epoch, position) in input.list({ ($0.integer(UInt64.self), $0.integer(UInt64.self)) }) {
                    result.positions[epoch] = position
                }
            }
        }
        done.wait()
        return result
    }

    static func answerCalls(on mesh: any MeshLinks, by service: SessionService) {
        let queue = DispatchQueue(label: "queue-search")
        mesh.handle(.findQueued) { [weak service] _, body, reply in
            queue.async { [service] in
                guard let service else { return reply(.failure(.refused("stopping"))) }
                let (id, epochs) = body.withUnsafeBytes { bytes in
                    var input = StoredReader(bytes)
                    return (Array(input.counted()), input.list { $0.integer(UInt64.self) })
                }
                let result = findHere(id, epochs, service)
                let answer = OutputBuffer.encode { buffer in
                    buffer.append(flag: result.isComplete)
                    buffer.append(list: result.positions) { epoch, position in
                        buffer.append(littleEndian: epoch)
                        buffer.append(littleEndian: position)
                    }
                }
                reply(.success(answer))
            }
        }
    }

    /// Reads on the caller's thread. A reader keeps its files open, so the store may close meanwhile.
    private static func findHere(_ id: [UInt8], _ epochs: [UInt64], _ service: SessionService) -> Result {
        let found = service.ask { loop -> (DurableStore, [(UInt64, StoredQueue)])? in
            guard let machine = loop.replica?.machine else { return nil }
            return (
                machine.store, epochs.compactMap { epoch in machine.session(epoch: epoch)?.stored.map { (epoch, $0) } }
            )
        }
        guard let (store, queues) = found ?? nil else { return Result() }
        let reader = StoreReader(store)
        var result = Result(isComplete: true)
        var budget = (messages: maxMessages, bytes: maxBytes, waits: 500)
        for (epoch, queue) in queues {
            var start: UInt64? = 0
            while let from = start, result.positions[epoch] == nil {
                guard budget.messages > 0, budget.bytes > 0, budget.waits > 0 else {
                    return Result(positions: result.positions)
                }
                let outcome = reader.read(queue, from: from, limit: budget.messages) { message in
                    (budget.messages, budget.bytes) = (budget.messages - 1, budget.bytes - message.body.count)
                    var input = StoredReader(message.body)
                    if QueueNote(rawValue: message.note).isExtended { _ = QueueTarget(&input) }
                    if id.withUnsafeBytes({ service.delegate.isMessage(input.rest, id: $0) }) {
                        result.positions[epoch] = message.position
                    }
                    return result.positions[epoch] == nil && budget.bytes > 0
                }
                switch outcome {
                case .end: start = nil
                case .more(let next): start = next
                case .pending(let position):
                    (start, budget.waits) = (position, budget.waits - 1)
                    usleep(2000)
                case .damaged(let position), .failed(let position, _):
                    (start, budget.messages, result.isComplete) = (position + 1, budget.messages - 1, false)
                }
            }
        }
        return result
    }
}
