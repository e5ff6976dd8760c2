/// The events that one receiver has got about a ``TrackedDevice``.
struct EventSequence {
    private struct Connection {
        var starts = 0
        var ends = 0
        let connectedAt: Int?
        /// When its last event arrived.
        var heardAt: Int64 = 0
        /// A lone node has lost power before it had synced that event.
        var isForgotten = false
    }

    let device: TrackedDevice
    /// For reports.
    let receiver: String
    /// Its events come from several nodes, so the end of a connection may be overtaken.
    private let hasManySenders: Bool
    /// The cluster has had a single node since it last settled. Each of that node's shards that has reported the device as
    /// gone makes the next members repeat its start.
    var followsLoneNode = false
    private var events: [ConnectionEvent] = []
    private var connections: [Int: Connection] = [:]
    /// The number of the connection that the events show as open.
    private var open: Int?

    init(of device: TrackedDevice, at receiver: String, hasManySenders: Bool = false) {
        self.hasManySenders = hasManySenders
        self.device = device
        self.receiver = receiver
    }

    private var world: World { device.world }

    mutating func append(_ event: ConnectionEvent) {
        events.append(event)
        guard var number = event.username.flatMap({ Int($0) }), number <= device.connectionCount else {
            return report(.presenceWrong, "an event of no connection")
        }
        // It has the user name of the session's record, which may be ahead of the events.
        if event.reason == "node_down", connections[number] == nil, let open,
            connections[open]?.connectedAt == event.connectedAt
        {
            number = open
        }
        var connection = connections[number] ?? Connection(connectedAt: event.connectedAt)
        connection.heardAt = world.now
        if event.reason != nil {
            connection.ends += 1
        } else if connection.starts <= connection.ends || !followsLoneNode {
            connection.starts += 1
        }
        connections[number] = connection
        if event.connectedAt == nil || event.connectedAt != connection.connectedAt {
            report(.presenceWrong, "no single connected_at for connection \(number)")
        }
        if event.isTakeover, number == device.connectionCount, !device.mayBeTakenOver {
            report(.takeoverUntrue, "a takeover without another connection")
        }
        // A node may read a CONNECT that the device has abandoned after a later one.
        if let open, number < open, device.accepted.contains(number), !connection.isForgotten,
            !hasManySenders || device.isConnected && open == device.connectionCount
        {
            report(.presenceOrder, "an event of connection \(number) during connection \(open)")
        }
        open = event.reason == nil ? number : nil
    }

    /// A lone node has lost power, and its disk has synced nothing since that time. [ADR-0067]
    mutating func forget(since time: Int64) {
        for (number, connection) in connections where connection.heardAt >= time {
            connections[number]?.isForgotten = true
        }
    }

    /// Whether the last event says what the device does at present.
    var isTrue: Bool {
        guard let last = events.last, last.reason == nil else { return !device.isConnected }
        guard device.isConnected else { return open.flatMap { connections[$0]?.isForgotten } == true }
        return last.username == device.username
    }

    /// The first connection that is over, and has had fewer ends than starts, or no event although it was served.
    var connectionWithoutEnd: Int? {
        (0...device.connectionCount).first { number in
            guard number < device.connectionCount || !device.isConnected else { return false }
            guard let heard = connections[number] else { return device.served.contains(number) }
            return heard.ends < heard.starts && !heard.isForgotten
        }
    }

    /// For a receiver that loses no event, once all have arrived.
    mutating func check() {
        followsLoneNode = false
        if !isTrue { report(.presenceWrong, "a false last event") }
        if let number = connectionWithoutEnd { report(.presenceEndMissing, "no end of connection \(number)") }
        // A connection that outlasts its `node_down` starts again.
        let repeated = connections.filter { $0.value.ends > max(1, $0.value.starts) && !$0.value.isForgotten }
        if let number = repeated.keys.min() {
            report(.presenceEndRepeated, "a second end of connection \(number)")
        }
    }

    func report(_ check: Check, _ finding: String) {
        let state = device.isConnected ? "has connection \(device.connectionCount)" : "is offline"
        let words = events.suffix(12).map(\.word).joined(separator: " ")
        world.report(check, "\(receiver) has \(finding): \(words); \(device.id) \(state) since \(device.changedAt) ms")
    }
}
