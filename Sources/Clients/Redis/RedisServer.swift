import Buffers
package import ConfigSchema
import Synchronization
import TLS

/// Where a Redis server or its sentinels are, and how to log in. [EMQX redis]
package struct RedisServer: Sendable {
    struct Credentials: Sendable, Equatable {
        let username: String
        let password: String

        init(_ username: String?, _ password: SecretString?) {
            self.username = username ?? ""
            self.password = password?.revealed ?? ""
        }

        /// Nil if there are none.
        var command: [String]? {
            username.isEmpty ? password.isEmpty ? nil : ["AUTH", password] : ["AUTH", username, password]
        }
    }

    /// The milliseconds after which certificate files are read again. The sentinels get a new connection every second.
    private static var tlsContextAge: Int64 { 10_000 }

    /// The server, or the sentinels.
    package let hosts: [ServerAddress]
    /// What the sentinels call the primary; nil for a single server.
    package let primaryName: String?
    package let database: Int
    package var tls: ClientTLSSettings
    let credentials: Credentials
    let sentinelCredentials: Credentials
    /// Shared by the copies of this value.
    let memory = ServerMemory()

    /// Declares the connection keys of an authenticator or an authorization source.
    package init(_ keys: KeySection) {
        for field in RedisFields.all { keys.accept(field) }
        keys.markAbsentInEMQX(RedisFields.sentinelUsername.name, RedisFields.sentinelPassword.name)
        keys.check(RedisFields.check)
        let tls = ClientTLSSettings(keys.group("ssl", doc: "TLS settings for the server."))
        self.init(keys.values ?? .defaults, tls: tls)
    }

    /// - Parameter values: of ``RedisFields``.
    package init(_ values: ConfigValues, tls: ClientTLSSettings) {
        hosts = RedisFields.hosts(values[RedisFields.server] ?? values[RedisFields.servers] ?? "") ?? []
        primaryName = values[RedisFields.sentinel]
        database = values[RedisFields.database]
        credentials = Credentials(values[RedisFields.username], values[RedisFields.password])
        sentinelCredentials = Credentials(values[RedisFields.sentinelUsername], values[RedisFields.sentinelPassword])
        self.tls = tls
    }

    /// Whether a connection to one can stand for a connection to the other.
    package func connects(like other: RedisServer) -> Bool {
        hosts == other.hosts && primaryName == other.primaryName && database == other.database
            && credentials == other.credentials && sentinelCredentials == other.sentinelCredentials
            && tlsOptions == other.tlsOptions
    }

    /// The sentinels' last answer; nil for a single server.
    package var primary: RedisPrimary? { primaryName == nil ? nil : memory.state.withLock { $0.schedule.primary } }

    /// When the next ``SentinelQuery/check(_:_:deadline:)`` is due, in monotonic milliseconds.
    package var nextCheck: Int64 { primaryName == nil ? .max : memory.state.withLock { $0.schedule.nextCheck } }

    private var tlsOptions: [String?] {
        tls.isEnabled ? ["\(tls.verifies)", tls.caCertificateFile, tls.certificateFile, tls.keyFile] : []
    }

    /// Nil without TLS.
    func tlsContext() throws(RedisError) -> TLSContext? {
        guard tls.isEnabled else { return nil }
        let now = MonotonicClock.milliseconds
        if let known = memory.state.withLock({ $0.tls }), known.options == tlsOptions, now < known.expiry {
            return known.context
        }
        do {
            var settings = TLSSettings(.client, identity: nil, trust: tls.verifies ? .system : .unverified)
            if tls.verifies, let path = tls.caCertificateFile {
                settings.trust = .anchors(try TLSFile(path).certificates())
            }
            if let certificate = tls.certificateFile {
                settings.identity = try TLSIdentity(certificateFile: certificate, keyFile: tls.keyFile ?? certificate)
            }
            let context = try TLSContext(settings)
            memory.state.withLock { $0.tls = (context, tlsOptions, now + Self.tlsContextAge) }
            return context
        } catch { throw RedisError(.connection, "TLS cannot be set up: \(error)") }
    }
}

/// What the connections to one server have found out. Any thread.
final class ServerMemory: Sendable {
    struct State {
        /// The addresses that have answered last.
        var server: Endpoint?
        var sentinel: Endpoint?
        var schedule = SentinelSchedule()
        var tls: (context: TLSContext, options: [String?], expiry: Int64)?
    }

    let state = Mutex(State())
}
