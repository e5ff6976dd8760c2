package import Membership

extension SessionService {
    /// Adds the session log's part of the node's facts. Does not wait for the log's thread.
    package func addFacts(to reading: inout BrokerReading) {
        // The usual caller may be waiting for a disk.
        client.checkTimeouts()
        let state = client.state
        let store = storeWatch.current
        reading.service =
            state.mode == .cutOff ? .cutOff : state.refusesWrites ? .refusing : client.isPrompt ? .prompt : .waiting
        reading.sessionStore = store.wal
        reading.sessionRaft = cluster?.raft
        reading.sessionFailure = store.failure
        reading.appliedSessions = client.applied
        reading.announcedSessions = client.served?.announcement.sequence
    }

    /// Tells the leader, which gives an unfit node's sessions and delayed messages to other cores.
    package func setUnfit(_ isUnfit: Bool) { client.setReport { $0.isUnfit = isUnfit } }
}
