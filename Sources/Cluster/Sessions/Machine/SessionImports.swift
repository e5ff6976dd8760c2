import Buffers
import Storage

/// Takes in sessions from a node's own store, in numbered steps, so that an interrupted import can be sent again from its
/// start.
struct SessionImports {
    let state: MachineState
    let queues: MessageQueues

    /// - Returns: whether the step is the import's next one.
    func takeStep(_ number: UInt64, of source: UInt64) -> Bool {
        let steps = state.imports[source]?.steps ?? 0
        guard steps != .max, number == steps + 1 else { return false }
        change(source) { $0.steps = number }
        return true
    }

    func end(_ source: UInt64) throws(StorageError) {
        try endSession(of: source)
        change(source) { $0 = .init(steps: .max) }
    }

    /// A session that was imported as ended is drained once all its messages are in.
    private func endSession(of source: UInt64) throws(StorageError) {
        guard let id = state.imports[source]?.session, let session = state.sessionsByID[id],
            let reason = session.endReason, !session.status.isOnline
        else { return }
        try SessionTable(state: state).end(session, reason: reason, reportsDrops: true)
    }

    /// Two sessions of one client and user are merged. Otherwise the one with the later connection stays, and the other's
    /// messages are reported as dropped.
    func add(_ image: SessionImage, origin: UInt64, source: UInt64, from run: UInt64) throws(StorageError) {
        let table = SessionTable(state: state)
        try endSession(of: source)
        var image = image
        if image.endReason == nil, let existing = state.sessionsByClient[image.client] {
            let status = existing.status
            if existing.record.isEmpty || status.isPersistent && status.owner == image.status.owner {
                return try merge(image, into: existing, origin: origin, source: source)
            }
            if status.isOnline || status.connectedAt >= image.status.connectedAt {
                image.endReason = SessionMachine.replacedReason
            } else {
                table.revoke(existing)
                try table.end(existing, reason: SessionMachine.replacedReason, reportsDrops: true)
            }
        }
        let session =
            image.endReason == nil ? table.create(image.client) : SessionState(id: state.nextID(), client: image.client)
        (session.status, session.record, session.origin, session.run) = (image.status, image.record, origin, run)
        (session.status.isOnline, session.status.shard) = (false, UInt8(session.id % 64))
        try table.makePersistent(session)
        session.stored?.skip(to: image.status.sentBelow)
        session.endReason = image.endReason
        try addLists(of: image, to: session)
        try table.grant(session, to: session.holder)
        change(source) { ($0.session, $0.keepsPositions) = (session.id, true) }
    }

    private func merge(
        _ image: SessionImage, into session: SessionState, origin: UInt64, source: UInt64
    ) throws(StorageError) {
        let table = SessionTable(state: state)
        if !session.status.isOnline, session.record.isEmpty || session.status.connectedAt < image.status.connectedAt {
            session.record = image.record
            (session.status.owner, session.status.connectedAt) = (image.status.owner, image.status.connectedAt)
        }
        session.origin = origin
        try table.makePersistent(session)
        try addLists(of: image, to: session)
        // An event without the client comes first, since no connection takes the session over.
        state.observer?.revoked(epoch: session.epoch, client: [], from: session.holder)
        table.revoke(session)
        try table.grant(session, to: session.holder)
        change(source) { ($0.session, $0.keepsPositions) = (session.id, false) }
    }

    private func addLists(of image: SessionImage, to session: SessionState) throws(StorageError) {
        let table = SessionTable(state: state)
        for subscription in image.subscriptions where session.subscriptions[subscription.filter] == nil {
            try table.subscribe(session, subscription)
        }
        for identifier in image.released { try table.release(session, identifier) }
        for identifier in image.flows { try table.beginFlow(session, identifier) }
    }

    func add(_ body: Bytes, _ note: QueueNote, position: UInt64, source: UInt64) throws(StorageError) {
        guard let progress = state.imports[source], let session = state.sessionsByID[progress.session] else { return }
        // A holder that is being fed would miss a message behind its place.
        let keepsPosition = progress.keepsPositions && !session.status.isOnline && position < session.status.sentBelow
        try queues.enqueue(body, in: session, note, at: keepsPosition ? position : nil)
    }

    private func change(_ source: UInt64, _ body: (inout MachineState.Import) -> Void) {
        body(&state.imports[source, default: .init()])
        state.changedImports.insert(source)
    }
}
