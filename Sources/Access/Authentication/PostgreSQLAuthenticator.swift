import ConfigSchema
import PostgreSQL

/// Looks a client's password hash up in PostgreSQL. [EMQX authn: postgresql]
///
/// Without a row, the next authenticator is asked. Differs from EMQX: there that also happens after a failed query.
final class PostgreSQLAuthenticator: Authenticator {
    struct Options: AuthenticatorType {
        static let mechanism = "password_based"
        static let backend: String? = "postgresql"

        let query: QuerySettings
        let hash: PasswordHashSettings

        init(_ keys: KeySection) {
            query = QuerySettings(
                keys,
                queryDoc: "The first row needs `password_hash` or `password`; `salt` and `is_superuser` are optional.")
            hash = PasswordHashSettings(in: keys, default: .sha256)
        }

        var files: [String] { query.server.tls.files }

        func check(readFile: (String) -> [UInt8]?) throws {
            _ = try SQLTemplate(query.query, allowed: Template.credentials)
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator {
            try PostgreSQLAuthenticator(self, resources)
        }
    }

    let isRemote = true
    private let pool: QueryPool
    private let hash: PasswordHashSettings
    private let resources: AccessResources
    private let verified = VerifiedPasswords(capacity: 20_000)

    private init(_ options: Options, _ resources: AccessResources) throws(AccessFailure) {
        pool = try QueryPool(
            options.query, allowed: Template.credentials, columns: [["password_hash", "password"]],
            failure: "The PostgreSQL authenticator's query failed.",
            resources)
        hash = options.hash
        self.resources = resources
    }

    var problem: String? { pool.health.current }
    var clientCertificateFile: String? { pool.clientCertificateFile }
    func stop() { pool.stop() }

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        guard let password = request.password else { return done(.deny(.badCredentials)) }
        pool.query(for: request.peerHost, request.value) { [self] result in
            switch result.map(\.first) {
            case .success(let row?): verify(password, row, request, done)
            case .success(nil): done(.ignore(sawCredentials: true))
            // No row has a name that its column cannot hold.
            case .failure(let error):
                done(error.kind == .parameter ? .ignore(sawCredentials: true) : .deny(.unavailable))
            }
        }
    }

    private func verify(
        _ password: [UInt8], _ row: PostgreSQLConnection.Row, _ request: AuthenticationRequest,
        _ done: @escaping @Sendable (AuthenticationStep) -> Void
    ) {
        guard let text = row["password_hash"] ?? row["password"], let stored = hash.read(text, salt: row["salt"] ?? "")
        else {
            resources.lines.warning(
                "A user's row in PostgreSQL has no password_hash of the configured algorithm.",
                metadata: ["client.id": "\(request.clientID.escaped)"])
            return done(.deny(.badCredentials))
        }
        let flag = row["is_superuser"] ?? ""
        let grant = Grant(isSuperuser: flag == "t" || flag == "true" || Int(flag) ?? 0 != 0)
        let compare: WorkPool.Work = { [verified] in
            done(verified.matches(stored, password) ? .allow(grant) : .deny(.badCredentials))
        }
        guard stored.isSlow else { return compare() }
        if !resources.hashing.submit(for: request.peerHost, compare) { done(.deny(.busy)) }
    }
}
