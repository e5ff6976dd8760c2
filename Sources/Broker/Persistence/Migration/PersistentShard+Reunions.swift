import Buffers

/// A client that came here while other nodes could not be reached, and may have been on one of them before: what those have kept for its session it
/// may have had there. Such messages are stored at once, and go to the client when its sessions have become one. [ADR-0013]
extension PersistentShard {
    /// Milliseconds that a client waits for that at most: a node that is dead says nothing.
    private static let mostDoubt: Int64 = 3000
    /// What was published so long after the client had come it can't have had elsewhere; clocks differ.
    private static let uncertainty: Int64 = 1000

    /// Whether the client may have had, in another session, what has just been stored for it. Not of a group: nobody else got that copy.
    func mayHaveHad(
        _ message: MessageView, _ identifiers: SubscriptionIdentifiers, _ position: UInt64, _ session: Session
    ) -> Bool {
        guard identifiers.sharedGroup == 0, let memory = DurableSession.of(session)?.memory,
            let connection = session.writer, let client = session.connection,
            message.traits.receivedAt < client.connectedAt + Self.uncertainty,
            memory.doubtsEnd == 0 || now < memory.doubtsEnd,
            links?.hub.sessions.mayHaveOther(session.clientID) ?? false,
            memory.doubt(SharedMessageID(message.id, identifiers, of: session), at: position)
        else { return false }
        if memory.doubtsEnd == 0 { memory.doubtsEnd = now + Self.mostDoubt }
        lookAgain(at: connection)
        return true
    }

    /// Whether what waits for the client has to wait on. Otherwise what it has had is taken out.
    func awaitsReunion(_ session: Session, _ durable: DurableSession, _ connection: PacketWriter) -> Bool {
        guard let memory = durable.memory, memory.hasDoubts else { return false }
        if now < memory.doubtsEnd, links?.hub.sessions.mayHaveOther(session.clientID) ?? false {
            lookAgain(at: connection)
            return true
        }
        for position in memory.settleDoubts() { self.durable?.remove(position, from: durable.queue) }
        durable.forgetPage()
        return false
    }

    private func lookAgain(at connection: PacketWriter) {
        guard scheduledRetries.insert(ObjectIdentifier(connection)).inserted else { return }
        links?.later(100) { shard in
            shard.scheduledRetries.remove(ObjectIdentifier(connection))
            connection.delegate?.sendQueued()
        }
    }

    /// Another session of the client has ended in this one, which knows now what that was given.
    func endDoubts(of session: Session) {
        DurableSession.of(session)?.memory?.doubtsEnd = 1
        core.delivery.sendQueued(of: session)
    }
}
