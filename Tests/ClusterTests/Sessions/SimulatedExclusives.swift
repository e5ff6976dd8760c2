import Buffers
import Mesh
import Topics

/// Nodes whose clients want one exclusive filter. What is under way on different links arrives in any order, and is lost when one is cut.
struct SimulatedExclusives {
    static let filter = ByteString("x")

    private final class Subscription {}

    private enum Event {
        case up(UInt64)
        case down
        case message([UInt8])
    }

    private struct Node {
        var claims = ExclusiveClaims()
        /// By client.
        var subscriptions: [ByteString: Subscription] = [:]
        var claiming: [UInt64: ByteString] = [:]
        /// What has come from each other node, and the link to it that this one knows of.
        var inbox: [[Event]]
        var links: [UInt64]
    }

    private var nodes: [Node]
    /// Number of the link between two nodes; 0 while there is none.
    private var links: [[UInt64]]
    private var lastLink: UInt64 = 0
    private var time: UInt64 = 0
    private var random: SplitMix64

    init(_ count: Int, seed: UInt64) {
        random = SplitMix64(seed: seed)
        nodes = Array(
            repeating: Node(inbox: Array(repeating: [], count: count), links: Array(repeating: 0, count: count)),
            count: count)
        links = Array(repeating: Array(repeating: 0, count: count), count: count)
    }

    /// Clients that have the filter, as far as their nodes know.
    var holders: Set<String> { Set(nodes.flatMap { $0.claims.holds.map(\.client.text) }) }
    /// Clients that subscribe.
    var subscribers: Set<String> { Set(nodes.flatMap { $0.subscriptions.keys.map(\.text) }) }

    // MARK: The network

    mutating func connectAll() {
        for a in nodes.indices { for b in 0..<a where links[a][b] == 0 { connect(a, b) } }
    }

    private mutating func connect(_ a: Int, _ b: Int) {
        lastLink += 1
        for (one, other) in [(a, b), (b, a)] {
            links[one][other] = lastLink
            nodes[one].inbox[other].append(.up(lastLink))
        }
    }

    private mutating func cut(_ a: Int, _ b: Int) {
        for (one, other) in [(a, b), (b, a)] {
            links[one][other] = 0
            // What it has not heard of has not been.
            let wasKnown = nodes[one].links[other] != 0
            nodes[one].inbox[other] = wasKnown ? [.down] : []
        }
    }

    mutating func cutOrConnect() {
        let a = Int.random(in: nodes.indices, using: &random)
        let b = Int.random(in: nodes.indices, using: &random)
        guard a != b else { return }
        if links[a][b] == 0 { connect(a, b) } else { cut(a, b) }
    }

    /// Lets one event arrive.
    /// - Returns: false when nothing is under way.
    mutating func deliver() -> Bool {
        let waiting = nodes.indices.flatMap { to in nodes.indices.map { (to, $0) } }
            .filter { !nodes[$0].inbox[$1].isEmpty }
        guard let (to, from) = waiting.randomElement(using: &random) else { return false }
        switch nodes[to].inbox[from].removeFirst() {
        case .up(let link):
            nodes[to].links[from] = link
            carryOut(nodes[to].claims.nodeUp(from), on: to)
            while let message = nodes[to].claims.nextAnnouncement(to: from) { send(message, from: to, to: from) }
        case .down:
            nodes[to].links[from] = 0
            carryOut(nodes[to].claims.nodeDown(from), on: to)
        case .message(let bytes):
            guard let message = bytes.withUnsafeBytes({ ExclusiveMessage($0) }) else { break }
            carryOut(nodes[to].claims.received(message, from: from), on: to)
        }
        return true
    }

    private mutating func send(_ message: ExclusiveMessage, from: Int, to: Int) {
        guard links[from][to] != 0, nodes[from].links[to] == links[from][to] else { return }
        nodes[to].inbox[from].append(.message(message.bytes))
    }

    private mutating func carryOut(_ actions: [ExclusiveClaims.Action], on node: Int) {
        for action in actions {
            switch action {
            case .send(let message, let slot): send(message, from: node, to: slot)
            case .settled(let claim): subscribe(claim, on: node)
            case .end(let hold, _): nodes[node].subscriptions[hold.client] = nil
            }
        }
    }

    // MARK: Clients

    /// One of two clients of a node wants the filter.
    mutating func claim() {
        let node = Int.random(in: nodes.indices, using: &random)
        let client = ByteString("\(node)\(Bool.random(using: &random) ? "a" : "b")")
        // Clocks differ, and are set.
        time += 1
        let (claim, actions) = nodes[node].claims.claim(
            [Self.filter], for: client, at: time + UInt64.random(in: 0..<10, using: &random), now: 0)
        nodes[node].claiming[claim] = client
        carryOut(actions, on: node)
        if actions.isEmpty { subscribe(claim, on: node) }
    }

    private mutating func subscribe(_ claim: UInt64, on node: Int) {
        guard let client = nodes[node].claiming.removeValue(forKey: claim) else { return }
        if nodes[node].claims.allows(Self.filter, client) { add(client, on: node) }
        nodes[node].claims.withdraw([Self.filter], claim)
    }

    private mutating func add(_ client: ByteString, on node: Int) {
        let subscription = Subscription()
        let actions = nodes[node].claims.add(Self.filter, ObjectIdentifier(subscription), of: client, at: time)
        nodes[node].subscriptions[client] = subscription
        carryOut(actions, on: node)
    }

    /// Somebody unsubscribes.
    mutating func release() {
        let node = Int.random(in: nodes.indices, using: &random)
        guard let client = nodes[node].subscriptions.keys.min(by: { $0.text < $1.text }) else { return }
        remove(client, from: node)
    }

    private mutating func remove(_ client: ByteString, from node: Int) {
        guard let subscription = nodes[node].subscriptions.removeValue(forKey: client) else { return }
        nodes[node].claims.release(Self.filter, ObjectIdentifier(subscription))
    }

    /// A session changes nodes, with its subscription.
    mutating func move() {
        let from = Int.random(in: nodes.indices, using: &random)
        let to = Int.random(in: nodes.indices, using: &random)
        guard from != to, links[from][to] != 0, nodes[to].links[from] == links[from][to],
            let client = nodes[from].subscriptions.keys.min(by: { $0.text < $1.text })
        else { return }
        add(client, on: to)
        remove(client, from: from)
    }
}
