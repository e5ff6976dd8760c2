/// A filter of so many persistent sessions that one message is much work for the machine.
package struct Broadcast: Equatable, Sendable {
    static let minSessions = 128

    package let filter: String
    package let sessions: Int

    package init(filter: String, sessions: Int) {
        self.filter = filter
        self.sessions = sessions
    }
}
