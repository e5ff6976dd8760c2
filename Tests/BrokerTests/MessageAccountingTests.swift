import Broker
import Buffers
import MQTTCodec
import Storage
import Testing

@Suite struct MessageAccountingTests {
    @Test(
        arguments: [(1, false, false), (2, false, true), (3, true, false), (4, true, true)] as [(UInt64, Bool, Bool)])
    func `every accepted message is delivered, queued or dropped`(seed: UInt64, stores: Bool, listens: Bool) throws {
        var zone = MQTTZone()
        zone.maxInflight = 3
        zone.queueLimits.messages = 12
        try withBroker(shards: 2, zone: zone, durability: stores ? .process : nil) { node, port in
            let run = try AccountingRun(node, port: port, seed: seed, listens: listens)
            for step in 0..<300 {
                // Once, since it takes a second.
                if step == 200 { try run.expireSession() } else { try run.step() }
                try run.expectBalance("seed \(seed), step \(step)")
            }
            for reason in ["session_expired", "session_ended", "clean_start", "kicked"] {
                #expect(node.metric("delivery.dropped.\(reason)") > 0, "seed \(seed) does not cover \(reason)")
            }
        }
    }
}

/// Random actions of four clients. A message is accepted once for each session or group that subscribes, and at least
/// once. It is delivered when it is acknowledged, or with QoS 0 when it is sent.
private final class AccountingRun {
    private static let groupFilter = "$share/g/+/0"

    private let node: BrokerNode
    private let port: Int
    private let publisher: TestClient
    private let watcher: EventWatcher?
    private var random: SplitMix64
    private var clients: [String: TestClient] = [:]
    private var accepted = 0

    init(_ node: BrokerNode, port: Int, seed: UInt64, listens: Bool) throws {
        self.node = node
        self.port = port
        random = SplitMix64(seed: seed)
        watcher = listens ? try EventWatcher(node, port: port) : nil
        publisher = try TestClient(port: port)
        publisher.connect("publisher", cleanStart: true)
    }

    func step() throws {
        let id = "c\(pick(4))"
        switch pick(14) {
        case 0, 1: try connect(id, cleanStart: false, expiry: pick(2) == 0 ? 0 : 3600)
        case 2: try connect(id, cleanStart: true, expiry: pick(2) == 0 ? 0 : 3600)
        case 3, 4: try subscribe(id, to: ["t/0", "t/1", "t/#", Self.groupFilter][pick(4)])
        case 5: try disconnect(id)
        case 6: clients[id]?.acknowledges.toggle()
        case 7:
            _ = node.kick(id)
            clients[id] = nil
        default: try publish("t/\(pick(2))", count: 1 + pick(6))
        }
    }

    func expireSession() throws {
        try connect("c0", cleanStart: true, expiry: 1)
        clients["c0"]?.acknowledges = false
        try publish("t/0", count: 8)
        try disconnect("c0")
        try wait("the session has expired") { !node.clients.contains { $0.clientID == "c0" } }
    }

    func expectBalance(_ place: String) throws {
        var sums = (delivered: 0, queued: 0, dropped: 0)
        do {
            try wait("the balance") {
                sums.queued = node.clients.reduce(0) { $0 + $1.queued + $1.inflight }
                let metrics = Dictionary(node.metrics.map { ($0.name, $0.value) }) { first, _ in first }
                func sum(_ names: String...) -> Int { names.reduce(0) { $0 + (metrics[$1] ?? 0) } }
                sums.delivered = sum("messages.acked", "messages.qos0.sent") - (watcher?.count ?? 0)
                sums.dropped = sum("delivery.dropped", "messages.dropped")
                return accepted == sums.delivered + sums.queued + sums.dropped
                    && (watcher?.count ?? sums.dropped) == sums.dropped
            }
        } catch {
            throw TestFailure("\(place): accepted \(accepted), \(sums), events \(watcher?.count ?? 0): \(error)")
        }
    }

    private func pick(_ count: Int) -> Int { Int.random(in: 0..<count, using: &random) }

    private func wait(_ what: String, until condition: () -> Bool) throws {
        try pump(clients.values + [publisher] + (watcher.map { [$0.client] } ?? []), what, until: condition)
    }

    private func connect(_ id: String, cleanStart: Bool, expiry: UInt32) throws {
        let client = try TestClient(port: port)
        client.acknowledges = pick(3) == 0
        client.connect(id, cleanStart: cleanStart, expiry: expiry)
        try pump([client], "\(id) is connected") { client.connack != nil }
        clients[id] = client
        if client.connack?.sessionPresent != true { try subscribe(id, to: "t/0") }
    }

    private func subscribe(_ id: String, to filter: String) throws {
        guard let client = clients[id] else { return }
        let before = client.subacks
        client.subscribe(filter, qos: .atLeastOnce)
        try wait("\(id) has subscribed") { client.subacks > before }
    }

    private func disconnect(_ id: String) throws {
        clients.removeValue(forKey: id)?.end()
        try wait("\(id) is offline") { !node.clients.contains { $0.clientID == id && $0.isConnected } }
    }

    private func publish(_ topic: String, count: Int) throws {
        let filters = node.clients.map { $0.subscriptions.map(\.filter) }
        let sessions = filters.count { $0.contains(topic) || $0.contains("t/#") }
        let groups = topic == "t/0" && filters.joined().contains(Self.groupFilter) ? 1 : 0
        accepted += count * max(1, sessions + groups)
        for index in 1...count {
            publisher.publish(topic, "m", qos: index < count && pick(3) == 0 ? .atMostOnce : .atLeastOnce)
        }
        try wait("the messages are acknowledged") { publisher.unacknowledged.isEmpty }
    }
}
