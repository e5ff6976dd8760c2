import Buffers

/// A node tells the others this about the budget. A node of version 0.5 tells nothing.
struct BudgetReport: Equatable {
    /// A core reports its free room while its copy of the shared log is current.
    var room = Room.unlimited
    /// The leader reports the sizes of the replicated dead letters, by ``DeadLetter/sink``.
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
