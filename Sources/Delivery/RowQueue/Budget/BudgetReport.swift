import Buffers

/// What a node tells the others about the budget. A node of version 0.5 tells nothing.
struct BudgetReport: Equatable {
    /// What is still free on a core whose copy of the shared log is current.
    var room = Room.unlimited
    /// From the leader: the replicated dead letters, by ``DeadLetter/sink``.
    var letters: [String: Room] = [:]

    init() {}

    init(_ input: inout StoredReader) {
        room = Room(&input)
        letters = Dictionary(input.list { ($0.text(), Room(&$0)) }) { $1 }
    }

    func append(to buffer: OutputBuffer) {
        room.append(to: buffer)
        buffer.append(list: letters) { sink, size in
            buffer.append(counted: sink)
            size.append(to: buffer)
        }
    }
}
