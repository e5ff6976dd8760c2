import ConfigSchema

/// Asks one sentinel for the primary. [Redis, "Sentinel client spec"]
///
/// Without credentials for the sentinels it first asks without a login, and uses those of the primary if that is refused.
struct SentinelQuestion: Greeting {
    private enum Step { case auth, address, quorum, replicas, obsolete }

    /// The milliseconds for which a replica still counts after it was declared down. A sentinel that has been cut off may declare
    /// the other sentinels down a second later, and claims a quorum until then.
    private static var downGrace: Int { 3000 }

    /// Set once the greeting has passed.
    private(set) var primary: RedisPrimary?
    /// The sentinel is cut off from the others, so it may have missed a failover.
    private(set) var isLastResort = false

    private let server: RedisServer
    private let name: String
    private let purpose: RedisPurpose
    private var expected: [Step] = []
    private var hasLoggedIn = false
    /// Also false if the user may not ask.
    private var hasQuorum = false

    init(_ server: RedisServer, name: String, _ purpose: RedisPurpose) {
        self.server = server
        self.name = name
        self.purpose = purpose
    }

    func alternative(after error: RedisError) -> SentinelQuestion? { nil }

    mutating func begin(on link: RedisLink) throws(RedisError) {
        try ask(link, login: server.sentinelCredentials.command)
    }

    mutating func take(_ reply: RedisReply, on link: RedisLink) throws(RedisError) -> Bool {
        switch (expected.removeFirst(), reply.refusal) {
        case (.auth, let refusal?):
            let context = "the sentinel \(link.address) refused the login (see sentinel_password): "
            throw RedisError(refusal, context: context)
        case (.address, let refusal?): try take(refusal, on: link)
        case (.address, nil): primary = RedisPrimary(address: try address(reply, from: link.address))
        case (.quorum, let refusal):
            hasQuorum = refusal == nil
            isLastResort = refusal?.message.hasPrefix("NOQUORUM") == true
        case (.replicas, nil):
            let count = requiredReplicas(reply)
            primary?.replicas = count
        case (.auth, nil), (.replicas, _?), (.obsolete, _): break
        }
        return expected.isEmpty
    }

    private mutating func ask(_ link: RedisLink, login: [String]?) throws(RedisError) {
        if let login {
            try link.send(login.map { Array($0.utf8) })
            expected.append(.auth)
            hasLoggedIn = true
        }
        try link.send("SENTINEL", "get-master-addr-by-name", name)
        try link.send("SENTINEL", "ckquorum", name)
        expected += [.address, .quorum]
        guard purpose == .writing else { return }
        try link.send("SENTINEL", "replicas", name)
        expected.append(.replicas)
    }

    private mutating func take(_ refusal: RedisRefusal, on link: RedisLink) throws(RedisError) {
        if ["NOAUTH", "NOPERM"].contains(refusal.code), !hasLoggedIn, let login = server.credentials.command {
            expected = expected.map { _ in .obsolete }
            return try ask(link, login: login)
        }
        guard [.command, .argumentCount].contains(refusal.cause), refusal.code == "ERR" else {
            throw RedisError(refusal, context: "the sentinel \(link.address): ")
        }
        throw RedisError(.command, "\(link.address) is not a sentinel; a sentinel's port is usually 26379")
    }

    private func address(_ reply: RedisReply, from sentinel: ServerAddress) throws(RedisError) -> ServerAddress {
        guard reply.kind != .null else {
            throw RedisError(.command, "the sentinel \(sentinel) monitors no primary named \"\(name)\"")
        }
        let parts = reply.values.dropFirst().map(reply.string)
        guard parts.count == 2, parts[0].utf8.count <= 255,
            let address = ServerAddress(
                parts[0].contains(":") ? "[\(parts[0])]:\(parts[1])" : "\(parts[0]):\(parts[1])", defaultPort: 0)
        else { throw RedisError(.connection, "the sentinel \(sentinel) gave an invalid address") }
        return address
    }

    /// `WAIT` counts any replica, so one that cannot be promoted is required too; it could otherwise answer for one that can.
    /// The flag `disconnected` does not exclude a replica, since its promotion closes the sentinels' connections.
    private func requiredReplicas(_ reply: RedisReply) -> Int {
        let all = reply.values.indices.filter { reply.values[$0].depth == 1 }.map(reply.members(at:))
        let working = all.filter { replica in
            let isDown = (replica["s-down-time"].flatMap { Int($0) } ?? 0) > Self.downGrace
            let hasNeverSynchronized = replica["master-link-down-time"]?.hasPrefix("-") == true
            // One that has just been promoted reports that role too, but the sentinel remembers whom it has followed.
            let isOldPrimary = hasQuorum && replica["role-reported"] == "master" && replica["master-host"] == "?"
            return replica["runid"]?.isEmpty == false && !isDown && !hasNeverSynchronized && !isOldPrimary
        }
        if working.contains(where: { $0["slave-priority"] != "0" }) { return working.count }
        // The other sentinels may see a replica that this one does not.
        return !hasQuorum && all.contains { $0["slave-priority"] != "0" } ? working.count + 1 : 0
    }
}
