package import Buffers
import RowQueue
package import Storage

/// Turns a machine's state into the commands that import it into another machine, always in the same order.
package enum SessionExport {
    package typealias Emit = (Command) throws(StorageError) -> Void

    /// Blocks for the disk.
    package static func run(_ machine: SessionMachine, _ emit: Emit) throws(StorageError) {
        let store = machine.store
        for session in machine.sessions.sorted(by: { $0.id < $1.id }) {
            guard let stored = session.stored, session.endReason == nil || !session.queue.isEmpty else { continue }
            var image = session.image
            // The numbers count only within one cluster.
            image.lastFlowNumber = 0
            if session.windowCount > 0 { image.status.sentBelow = session.queue[session.windowCount - 1].position + 1 }
            try emit(.importSession(image, origin: 0))
            try forEachMessage(in: stored, of: store) { message throws(StorageError) in
                try emit(
                    .importMessage(position: message.position, QueueNote(rawValue: message.note), body: message.body))
            }
        }
        for (key, delayed) in machine.delayed.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            try withBytes(key, delayed.value) { key, value throws(StorageError) in
                try emit(.importDelayed(key: key, value: value))
            }
        }
        // The sinks' table names rows by their positions, which change, so only the rows are taken along.
        var definitions: [(name: [UInt8], metadata: [UInt8])] = []
        for (_, queue) in machine.sinks.byID.sorted(by: { $0.key < $1.key })
        where !queue.name.dropFirst().elementsEqual(ReservedQueue.control) {
            var name = Array(queue.name.dropFirst())
            var metadata = try store.metadata(of: queue)
            // A rule's state must not mix with that of the cluster's rule. It is not read until it has its definition.
            if var state = StateName.parse(name[...]) {
                state.name.origin = (state.name.origin &+ machine.position.lineage) | 1
                name = state.name.queue(state.part)
                if state.part == .inputs { definitions.append((name, exchange(&metadata, with: []))) }
            }
            try withBytes(name, metadata) { name, metadata throws(StorageError) in
                if !metadata.isEmpty { try emit(.sink(.setMetadata(queue: name, metadata))) }
                try forEachMessage(in: queue, of: store) { row throws(StorageError) in
                    try emit(.sink(.append(queue: name, note: row.note, body: row.body)))
                }
            }
        }
        for (name, metadata) in definitions {
            try withBytes(name, metadata) { name, metadata throws(StorageError) in
                try emit(.sink(.setMetadata(queue: name, metadata)))
            }
        }
    }

    /// Whether the export would have no command. False also if the store cannot be read, which the export then reports.
    package static func isEmpty(_ machine: SessionMachine) -> Bool {
        (try? run(machine) { _ throws(StorageError) in throw .backlog }) != nil
    }

    /// Reads a queue that nobody changes. Damaged messages are skipped; the store reports them.
    package static func forEachMessage(
        in queue: StoredQueue, of store: DurableStore, _ body: (StoredMessage) throws(StorageError) -> Void
    ) throws(StorageError) {
        let reader = StoreReader(store)
        var next: UInt64 = 0
        while true {
            var failure: StorageError?
            let outcome = reader.read(queue, from: next, limit: .max) { message in
                do throws(StorageError) { try body(message) } catch { failure = error }
                return failure == nil
            }
            if let failure { throw failure }
            switch outcome {
            case .end: return
            case .more(let position): next = position
            case .damaged(let position): next = position + 1
            case .pending(let position):
                next = position
                try store.log.waitForWriter()
            case .failed(_, let code): throw .failed(operation: "pread", path: store.log.options.directory, errno: code)
            }
        }
    }

    package static func withBytes(
        _ first: [UInt8], _ second: [UInt8], _ body: (Bytes, Bytes) throws(StorageError) -> Void
    ) throws(StorageError) {
        try first.withUnsafeBytes { first in
            second.withUnsafeBytes { second in Result { () throws(StorageError) in try body(first, second) } }
        }.get()
    }
}
