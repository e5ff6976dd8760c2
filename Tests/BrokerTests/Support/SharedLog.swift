import Consensus
import Glibc
import Membership
import Synchronization

/// A log that takes commands at every node, as long as there is a quorum.
final class SharedLog: Sendable {
    struct State {
        var machines: [MetaStateMachine] = []
        var log: [[UInt8]] = []
        var hasQuorum = true
    }

    let state = Mutex(State())

    /// Has a node take part, with all that was committed before.
    func add(_ store: MetaStore) {
        let machine = store.machine
        state.withLock { state in
            for (index, command) in state.log.enumerated() {
                _ = machine.apply(index: UInt64(index + 1), command: command)
            }
            state.machines.append(machine)
        }
        store.use(SharedLogHandle(self, machine))
    }

    fileprivate func propose(_ command: [UInt8], to own: MetaStateMachine) -> Result<[UInt8], ProposalError> {
        state.withLock { state in
            guard state.hasQuorum else { return .failure(.refused("no quorum")) }
            state.log.append(command)
            var answer: [UInt8] = []
            for machine in state.machines {
                if case .result(let bytes) = machine.apply(index: UInt64(state.log.count), command: command),
                    machine === own
                {
                    answer = bytes
                }
            }
            return .success(answer)
        }
    }
}

private final class SharedLogHandle: Consensus {
    let log: SharedLog
    let machine: MetaStateMachine

    init(_ log: SharedLog, _ machine: MetaStateMachine) {
        self.log = log
        self.machine = machine
    }

    func propose(_ command: [UInt8], completion: @escaping @Sendable (Result<[UInt8], ProposalError>) -> Void) {
        completion(log.propose(command, to: machine))
    }
    var snapshots: ConsensusSnapshots { ConsensusSnapshots() }
    var status: ConsensusStatus {
        var status = ConsensusStatus()
        status.state = .leader
        return status
    }
    func change(_ change: MembershipChange, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void) {
    }
    func observe(_ body: @escaping @Sendable (ConsensusStatus) -> Void) {}
    func runInline(_ body: () -> Void) { body() }
    func receive(_ message: [UInt8], from id: UInt64, name: String) {}
    func stop() {}
}
