/// Logs in, selects the database, and finds out what kind of server it is.
///
/// `HELLO` tells the mode and the role without needing a permission. `ROLE` replaces it before Redis 6. A server that
/// answers neither is taken for a proxy, and gets no transactions, since it may send all their keys to one shard.
struct Login: Greeting {
    private enum Step { case auth, hello, role, select, ping, multi, exec }

    private let server: RedisServer
    private let purpose: RedisPurpose
    /// Some proxies close the connection at a command that they do not know.
    private var asksRole = true
    private var expected: [Step] = []
    private var hasMulti = false

    init(_ server: RedisServer, _ purpose: RedisPurpose) {
        self.server = server
        self.purpose = purpose
    }

    var isLastResort: Bool { false }

    func alternative(after error: RedisError) -> Login? {
        guard asksRole, error.isHangUp, server.primaryName == nil else { return nil }
        var login = Login(server, purpose)
        login.asksRole = false
        return login
    }

    mutating func begin(on link: RedisLink) throws(RedisError) {
        if let command = server.credentials.command { try send(.auth, command, on: link) }
        if asksRole { try send(.hello, ["HELLO", "2"], on: link) }
        if server.database != 0 { try send(.select, ["SELECT", "\(server.database)"], on: link) }
        try send(.ping, ["PING"], on: link)
    }

    mutating func take(_ reply: RedisReply, on link: RedisLink) throws(RedisError) -> Bool {
        let step = expected.removeFirst()
        if let refusal = reply.refusal {
            try take(refusal, of: step, on: link)
        } else if step == .hello {
            let members = reply.members()
            try check(mode: members["mode"], role: members["role"], on: link)
        } else if step == .role {
            let role = reply.values.dropFirst().first.map(reply.string)
            try check(mode: role, role: role, on: link)
        } else if step == .multi {
            hasMulti = true
        } else if step == .exec {
            link.hasTransactions = hasMulti
        }
        return expected.isEmpty
    }

    private mutating func take(_ refusal: RedisRefusal, of step: Step, on link: RedisLink) throws(RedisError) {
        // A server that takes no writes may still answer queries.
        let isFatal =
            [.login, .connectionLimit, .cluster].contains(refusal.cause) || step == .auth || step == .select
            || refusal.cause == .temporary && purpose == .writing || step == .role && server.primaryName != nil
        guard !isFatal else {
            let action = step == .select ? "the database \(server.database)" : step == .role ? "ROLE" : "the login"
            let isRefused = step == .auth || [.command, .unknown].contains(refusal.cause)
            throw RedisError(refusal, context: isRefused ? "\(link.address) refused \(action): " : "\(link.address): ")
        }
        if step == .hello { try send(.role, ["ROLE"], on: link) }
    }

    private mutating func check(mode: String?, role: String?, on link: RedisLink) throws(RedisError) {
        let address = link.address
        if mode == "cluster" {
            throw RedisError(.command, "\(address) is a node of a cluster, and \(RedisRefusal.clusterAdvice)")
        }
        if mode == "sentinel" {
            throw RedisError(.command, "\(address) is a sentinel; set redis_type: sentinel, servers and sentinel")
        }
        if server.primaryName != nil, role != "master" {
            throw RedisError(.connection, "the sentinels name \(address) as the primary, but it is a replica")
        }
        guard purpose == .writing else { return }
        if role == "replica" || role == "slave" {
            throw RedisError(.connection, "\(address) is a read-only replica; name the primary, or use Sentinel")
        }
        try send(.multi, ["MULTI"], on: link)
        try send(.exec, ["EXEC"], on: link)
    }

    private mutating func send(_ step: Step, _ command: [String], on link: RedisLink) throws(RedisError) {
        expected.append(step)
        try link.send(command.map { Array($0.utf8) })
    }
}
