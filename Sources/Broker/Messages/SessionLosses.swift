/// The messages that sessions have lost in some period. Only the first few sessions are named, so it stays small.
package struct SessionLosses: Sendable {
    package struct Loss: Sendable {
        /// Empty if it is not known.
        let clientID: String
        var count: Int
        /// Of the last message.
        var cause: LossCause
    }

    /// How many sessions have an alarm of their own.
    package static let maxNamed = 20

    private(set) var named: [Loss] = []
    /// The losses of all other sessions, with the first one's client id and cause.
    private(set) var others: Loss?
    /// The sessions of ``named``; 0 for one that only has a client id.
    private var sessionIDs: [UInt64] = []

    var isEmpty: Bool { named.isEmpty && others == nil }

    /// It allocates only for the first loss of a session.
    package mutating func add(_ count: Int, _ cause: LossCause, clientID: String, sessionID: UInt64 = 0) {
        let index = sessionID == 0 ? named.firstIndex { $0.clientID == clientID } : sessionIDs.firstIndex(of: sessionID)
        if let index {
            named[index].count += count
            named[index].cause = cause
        } else if named.count < Self.maxNamed, !clientID.isEmpty {
            named.append(Loss(clientID: clientID, count: count, cause: cause))
            sessionIDs.append(sessionID)
        } else if others == nil {
            others = Loss(clientID: clientID, count: count, cause: cause)
        } else {
            others?.count += count
        }
    }
}
