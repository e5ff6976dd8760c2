/// What a persistent session, or a shared group, is owed of a stream.
final class Account {
    let stream: Stream
    /// When the subscription was acknowledged.
    var subscribedAt = Int64.max
    /// The messages that were published in these times met a full queue.
    var overflows: [ClosedRange<Int64>] = []
    private(set) var received: Set<Int> = []
    private(set) var receivedAt: Int64 = 0
    /// Messages that a full queue dropped in calm times. The nodes must have counted them.
    private(set) var countableDrops = 0
    /// The acknowledgements before this one are settled.
    private var settled = 0

    init(_ stream: Stream) { self.stream = stream }

    /// - Returns: false for a duplicate.
    func add(_ number: Int, at time: Int64) -> Bool {
        receivedAt = time
        return received.insert(number).inserted
    }

    var isComplete: Bool { stream.acknowledgements[settled...].allSatisfy { !isMissing($0) || metOverflow($0) } }

    /// Reports the messages that were acknowledged before that time, and have neither arrived nor met a full queue.
    func settle(before time: Int64, for subscriber: String, in world: World) {
        while settled < stream.acknowledgements.count, case let next = stream.acknowledgements[settled], next.at < time
        {
            settled += 1
            guard isMissing(next) else { continue }
            if metOverflow(next) {
                world.drops.watch(for: 1000)
                if world.isCalm(since: stream.messages[next.number].sentAt - 2000) { countableDrops += 1 }
            } else {
                world.report(
                    lossCheck,
                    "\(subscriber) lacks message \(next.number) of \(stream.topic), which \(next.node.name) acknowledged at \(next.at) ms"
                )
            }
        }
    }

    private func isMissing(_ acknowledgement: Stream.Acknowledgement) -> Bool {
        !received.contains(acknowledgement.number) && subscribedAt < stream.messages[acknowledgement.number].sentAt
    }

    private func metOverflow(_ acknowledgement: Stream.Acknowledgement) -> Bool {
        overflows.contains(
            where: (stream.messages[acknowledgement.number].sentAt...acknowledgement.at + stream.delay).overlaps)
    }

    private var lossCheck: Check {
        switch stream.path {
        case .direct: .messageLost
        case .delayed: .delayedLost
        case .republished: .republishLost
        }
    }

    var duplicateCheck: Check {
        switch stream.path {
        case .direct: stream.qos == .atMostOnce ? .qos0Duplicated : .messageDuplicated
        case .delayed: .delayedDuplicated
        case .republished: .republishDuplicated
        }
    }
}
