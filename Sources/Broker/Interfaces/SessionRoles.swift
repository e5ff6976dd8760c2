import MQTTCodec

/// Gets a connecting client its session from the session log.
protocol SessionGranting: AnyObject {
    /// Why a CONNECT cannot have a session at the moment; nil if it can.
    func refusal(of packet: ConnectPacket) -> ReasonCode?
    /// Whether a client that has no session on this node gets a new one without asking the log.
    func mayCreateSession(for packet: ConnectPacket) -> Bool
    /// Asks the log for the client's session. The connection is resumed or refused later.
    /// - Returns: why the log cannot be asked; nil if it is.
    func requestSession(for client: any SessionClient, _ packet: ConnectPacket) -> ReasonCode?
}

/// Writes the changes of sessions to the session log.
protocol SessionRecording: AnyObject {
    /// Records the connection.
    /// - Returns: false if a new persistent session cannot be stored.
    func clientEntered(_ session: Session) -> Bool
    func clientLeft(_ session: Session)
    func save(_ session: Session)
    /// - Returns: false if it cannot be stored.
    func save(_ subscription: Subscription, of session: Session) -> Bool
    func forget(_ subscription: Subscription, of session: Session)
    /// Removes the stored messages that are not in flight.
    /// - Returns: their number.
    func discardQueue(of session: Session, isDryRun: Bool) -> Int
    /// Deletes an ending session.
    func delete(_ session: Session)
}

/// Gives the starts and ends of a client's connections one order in the cluster. [ADR-0067]
protocol PresenceOrdering: AnyObject {
    /// Whether it needs the events although nobody listens any more.
    var hasOpenEvents: Bool { get }
    /// Raises the event at once or in its turn, unless another node speaks for the connection.
    func report(_ event: PresenceEvent, of session: Session)
    /// Whether the rows of the session's events have to share a batch with the next change of its record.
    func commitsWithRecord(of session: Session) -> Bool
}

/// Follows which node and which shard holds a session.
protocol SessionOwnership: AnyObject {
    /// Whether other nodes may have taken over this node's sessions without its knowledge.
    var mayHaveLostSessions: Bool { get }
    /// Runs a task at once, or if other nodes may have taken the session over, when it is known that they have not.
    func ifStillHeld(_ session: Session, run task: @escaping () -> Void)
    /// Whether the node from which an offline session was taken may still be sending to its client.
    func mayBeServedElsewhere(_ session: Session) -> Bool
    func willLeaveShard(_ session: Session)
    func didEnterShard(_ session: Session)
}
