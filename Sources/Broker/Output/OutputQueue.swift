/// Holds output back until the WAL has what it acknowledges.
protocol OutputHolder: AnyObject {
    /// Called when a held writer is flushed.
    /// - Returns: false if its output may be sent at once.
    func holdBack(_ writer: PacketWriter) -> Bool
}

/// The writers that have output in this tick, and those whose sockets are full. Confined to its shard.
final class OutputQueue {
    let holder: (any OutputHolder)?
    private var dirty: [PacketWriter] = []
    private var stalled: [PacketWriter] = []

    init(holder: (any OutputHolder)?) { self.holder = holder }

    var dirtyCount: Int { dirty.count }

    @inline(__always)
    func add(dirty writer: PacketWriter) { dirty.append(writer) }

    func add(stalled writer: PacketWriter) { stalled.append(writer) }

    /// Flushes every writer, including those that get output meanwhile.
    func flush() {
        var position = 0
        while position < dirty.count {
            dirty[position].flush()
            position += 1
        }
        dirty.removeAll(keepingCapacity: true)
    }

    /// Closes the connections whose send timeout has passed.
    func checkStalled() {
        guard !stalled.isEmpty else { return }
        let writers = stalled
        stalled = []
        // Closing one connection can stall another.
        let remaining = writers.filter { $0.checkStall() }
        stalled += remaining
    }

    func removeAll() { (dirty, stalled) = ([], []) }
}
