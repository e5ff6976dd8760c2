import DequeModule

/// Holds output back until the WAL has what it acknowledges.
protocol OutputHolder: AnyObject {
    /// Called when a held writer is flushed.
    /// - Returns: false if its output may be sent at once.
    func holdBack(_ writer: PacketWriter) -> Bool
}

/// The writers that have output in this tick, those whose sockets are full, and those that wait for other nodes
/// to confirm a route or a message. Confined to its shard.
final class OutputQueue {
    let holder: (any OutputHolder)?
    private var dirty: [PacketWriter] = []
    private var stalled: [PacketWriter] = []
    private var unrouted: [PacketWriter] = []
    /// None of these writers has anything to release before this addition is confirmed.
    private var firstAwaitedAddition = UInt64.max
    /// In the order of the rounds.
    private var forwarding: Deque<(round: UInt64, writer: PacketWriter)> = []
    /// The answers to publishers without a connection, which wait in the same way.
    private var answers: Deque<(round: UInt64, send: () -> Void)> = []

    init(holder: (any OutputHolder)?) { self.holder = holder }

    var dirtyCount: Int { dirty.count }

    @inline(__always)
    func add(dirty writer: PacketWriter) { dirty.append(writer) }

    func add(stalled writer: PacketWriter) { stalled.append(writer) }

    @inline(__always)
    var awaitsRoutes: Bool { !unrouted.isEmpty }

    func add(unrouted writer: PacketWriter, addition: UInt64) {
        unrouted.append(writer)
        firstAwaitedAddition = min(firstAwaitedAddition, addition)
    }

    /// - Parameter confirmed: the last addition to this node's routes that all other nodes have.
    func releaseRouted(through confirmed: UInt64) {
        guard confirmed >= firstAwaitedAddition else { return }
        firstAwaitedAddition = .max
        for writer in exchange(&unrouted, with: []) { writer.releaseRouted(through: confirmed) }
    }

    @inline(__always)
    var awaitsNodes: Bool { !forwarding.isEmpty || !answers.isEmpty }

    func add(forwarding writer: PacketWriter, round: UInt64) { forwarding.append((round, writer)) }

    func add(round: UInt64, answer: @escaping () -> Void) { answers.append((round, answer)) }

    /// - Parameter confirmed: the last round of batches that the other nodes have.
    func releaseForwarded(through confirmed: UInt64) {
        while let first = forwarding.first, first.round <= confirmed {
            forwarding.removeFirst()
            first.writer.releaseForwarded(through: confirmed)
        }
        while answers.first?.round ?? .max <= confirmed { answers.removeFirst().send() }
    }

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

    func removeAll() {
        dirty = []
        stalled = []
        unrouted = []
        forwarding = []
        answers = []
    }
}
