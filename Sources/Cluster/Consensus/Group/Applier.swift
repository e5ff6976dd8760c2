/// Feeds the committed entries and the snapshots to the state machine.
struct Applier {
    /// Why the member cannot continue.
    struct Failure: Error { let reason: String }

    let machine: any StateMachine
    /// The last entry that this run has passed.
    private(set) var index: UInt64 = 0
    /// The last entry that the machine's state reflects. After a start from the cache it is ahead of `index`.
    private(set) var machineIndex: UInt64 = 0

    init(_ machine: any StateMachine) { self.machine = machine }

    /// - Returns: the results of the entry's commands.
    mutating func applyNext(_ entry: RaftEntry) throws(Failure) -> [[UInt8]] {
        let next = index + 1
        var results: [[UInt8]] = []
        if next > machineIndex, entry.kind == .commands {
            guard let commands = EntryBatch.decode(entry.data) else {
                throw Failure(reason: "entry \(next) of the Raft log has a format that this version cannot read")
            }
            for command in commands {
                switch machine.apply(index: next, command: command) {
                case .result(let bytes): results.append(bytes)
                case .unknown(let reason):
                    throw Failure(reason: "entry \(next) of the Raft log needs a newer version: \(reason)")
                }
            }
            machineIndex = next
        }
        index = next
        return results
    }

    mutating func restore(cache: Chunks) throws(Failure) {
        do { try machine.restore(cache.joined) } catch {
            throw Failure(reason: "the cached state at entry \(cache.index) cannot be used: \(error)")
        }
        machineIndex = cache.index
    }

    mutating func restore(_ snapshot: RaftSnapshot) throws(Failure) {
        index = snapshot.position.index
        guard index > machineIndex else { return }
        do { try machine.restore(snapshot.state.joined) } catch {
            throw Failure(reason: "the snapshot at entry \(index) cannot be used: \(error)")
        }
        machineIndex = index
    }
}
