import Buffers
import Storage
import Testing

@testable import Sessions

extension TestMachine {
    /// Compares the machine's indexes and counts with its tables, and its queues with the store. All must be committed.
    func checkConsistency() throws {
        let state = machine.state
        let sessions = Array(state.sessionsByID.values)
        try check(state.sessionsByEpoch.count == sessions.count)
        try check(state.sessionsByClient.count == sessions.count { $0.endReason == nil })
        for session in sessions {
            try check(state.sessionsByEpoch[session.epoch] === session && session.epoch <= state.lastEpoch)
            try check((state.sessionsByClient[session.client] === session) == (session.endReason == nil))
            try check(state.nodes[session.run]?.isFenced == false)
            try checkQueue(of: session)
        }
        try check(state.delayed.values.allSatisfy { state.nodes[$0.run]?.isFenced == false })
        let queues = machine.store.queues().count { $0.name == [MachineState.queuePrefix] }
        try check(queues == sessions.count { $0.status.isPersistent })
        try checkFilters(of: sessions)
    }

    private func checkQueue(of session: SessionState) throws {
        let entries = (0..<session.queue.count).map { session.queue[$0] }
        var stored: [QueueEntry] = []
        if let queue = session.stored {
            machine.store.forEachNote(in: queue) { position, note in
                stored.append(QueueEntry(position: position, QueueNote(rawValue: note)))
                return true
            }
        }
        try check(entries == stored)
        try check(session.queue.bytes == entries.map(\.note.size).reduce(0, +))
        try check(session.status.sentBelow <= session.stored?.nextPosition ?? 0)
    }

    private func checkFilters(of sessions: [SessionState]) throws {
        var filters: [FilterKey: Int] = [:]
        for session in sessions {
            let keys = session.subscriptions.values.map { FilterKey($0) }
            for key in keys { filters[key, default: 0] += 1 }
            try check(session.sharedSubscriptions == keys.count { !$0.group.isEmpty })
            try check(session.endReason == nil || keys.isEmpty && session.flows.isEmpty && session.released.isEmpty)
        }
        try check(machine.state.subscriptions.filters == filters)
        try check(machine.filterDigest == filters.keys.map(\.digest).reduce(0, ^))
    }

    /// `#require` takes most of a random test's time if it is called for each condition that holds.
    private func check(_ holds: Bool, at location: SourceLocation = #_sourceLocation) throws {
        if !holds { try #require(holds, sourceLocation: location) }
    }
}
