/// The events that one receiver has got about a ``TrackedDevice``.
struct EventSequence {
    private struct Connection {
        var starts = 0
        var ends = 0
        let connectedAt: Int?
    }

    let device: TrackedDevice
    /// For reports.
    let receiver: String
    private var events: [ConnectionEvent] = []
    private var connections: [Int: Connection] = [:]
    /// The number of the connection that the events show as open.
    private var open: Int?

    init(of device: TrackedDevice, at receiver: String) {
        self.device = device
        self.receiver = receiver
    }

    private var world: World { device.world }

    mutating func append(_ event: ConnectionEvent) {
        events.append(event)
        guard let number = event.username.flatMap({ Int($0) }), number <= device.connectionCount else {
            return report(.presenceWrong, "an event of no connection")
        }
        var connection = connections[number] ?? Connection(connectedAt: event.connectedAt)
        if event.reason == nil { connection.starts += 1 } else { connection.ends += 1 }
        connections[number] = connection
        if event.connectedAt == nil || event.connectedAt != connection.connectedAt {
            report(.presenceWrong, "no single connected_at for connection \(number)")
        }
        if event.isTakeover, number == device.connectionCount, !device.mayBeTakenOver {
            report(.takeoverUntrue, "a takeover without another connection")
        }
        // A node may read a CONNECT that the device has abandoned after a later one.
        if let open, number < open, device.accepted.contains(number) {
            report(.presenceOrder, "an event of connection \(number) during connection \(open)")
        }
        open = event.reason == nil ? number : nil
    }

    /// Whether the last event says what the device does at present.
    var isTrue: Bool {
        guard let last = events.last, last.reason == nil else { return !device.isConnected }
        return device.isConnected && last.username == device.username
    }

    /// The first connection that is over, and has had fewer ends than starts, or no event although it was served.
    var connectionWithoutEnd: Int? {
        (0...device.connectionCount).first { number in
            guard number < device.connectionCount || !device.isConnected else { return false }
            guard let heard = connections[number] else { return device.served.contains(number) }
            return heard.ends < heard.starts
        }
    }

    /// For a receiver that loses no event, once all have arrived.
    func check() {
        if !isTrue { report(.presenceWrong, "a false last event") }
        if let number = connectionWithoutEnd { report(.presenceEndMissing, "no end of connection \(number)") }
        // A connection that outlasts its `node_down` starts again.
        if let number = connections.filter({ $0.value.ends > max(1, $0.value.starts) }).keys.min() {
            report(.presenceEndRepeated, "a second end of connection \(number)")
        }
    }

    func report(_ check: Check, _ finding: String) {
        let state = device.isConnected ? "has connection \(device.connectionCount)" : "is offline"
        let words = events.suffix(12).map(\.word).joined(separator: " ")
        world.report(check, "\(receiver) has \(finding): \(words); \(device.id) \(state) since \(device.changedAt) ms")
    }
}
