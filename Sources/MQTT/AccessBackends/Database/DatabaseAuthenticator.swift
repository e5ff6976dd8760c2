import Access
import ConfigSchema

/// Looks a client's password hash up in a database.
///
/// Without a row, the next authenticator is asked. Differs from EMQX: there that also happens after a failed query.
final class DatabaseAuthenticator<Server: Database>: Authenticator {
    struct Options: AuthenticatorType, DatabaseEntryType {
        static var mechanism: String { "password_based" }
        static var backend: String? { Server.source.rawValue }

        let settings: QuerySettings<Server>
        let hash: PasswordHashSettings

        init(_ keys: KeySection) {
            settings = QuerySettings(keys, for: .login)
            hash = PasswordHashSettings(in: keys, default: .sha256)
        }

        var verifiedNames: VerifiedNames {
            let compared = query.placeholders
            return VerifiedNames(
                clientID: compared.contains(.clientID), username: compared.contains(.username),
                setting: "${NAME} in the authenticator's \(query.key)")
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator {
            try DatabaseAuthenticator(self, resources)
        }
    }

    let isRemote = true
    private let pool: QueryPool<Server>
    private let hash: PasswordHashSettings
    private let resources: AccessResources
    private let verified = VerifiedPasswords(capacity: 20_000)
    private let rowAlarm: RowAlarm

    private init(_ options: Options, _ resources: AccessResources) throws(AccessFailure) {
        pool = try QueryPool(options.settings, failure: "The \(Server.title) authenticator's query failed.", resources)
        hash = options.hash
        rowAlarm = RowAlarm(options.query)
        self.resources = resources
    }

    var problem: String? { pool.health.current }
    var rowProblem: String? { rowAlarm.current }
    var clientCertificateFile: String? { pool.clientCertificateFile }
    func stop() { pool.stop() }

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        guard let password = request.password else { return done(.deny(.badCredentials)) }
        pool.query(for: request.peerHost, request.value) { [self] result in
            switch result.map(\.first) {
            case .success(let row?): verify(password, row, request, done)
            case .success(nil):
                rowAlarm.end(for: rowAlarm.request(request.value))
                done(.ignore(sawCredentials: true))
            // No row has a name that its column cannot hold.
            case .failure(let error) where error.kind == .parameter: done(.ignore(sawCredentials: true))
            case .failure(let error):
                if error.kind == .data { raiseAlarm(error.description, request) }
                done(.deny(.unavailable))
            }
        }
    }

    private func verify(
        _ password: [UInt8], _ row: DatabaseRow, _ request: AuthenticationRequest,
        _ done: @escaping @Sendable (AuthenticationStep) -> Void
    ) {
        let text = row["password_hash"] ?? row["password"]
        let salt = row["salt"] ?? ""
        guard let text, let stored = hash.read(text, salt: salt) else {
            resources.lines.warning(
                "A user's row in \(Server.title) has no password_hash of the configured algorithm.",
                metadata: ["client.id": "\(request.clientID.escaped)"])
            // An account without a hash is locked on purpose.
            if text?.isEmpty == false {
                raiseAlarm("its hash does not fit the password_hash_algorithm \(hash.name.rawValue)", request)
            }
            return done(.deny(.badCredentials))
        }
        rowAlarm.end(for: rowAlarm.request(request.value))
        let grant = Grant(isSuperuser: row["is_superuser"].map(Server.isSuperuser) ?? false)
        let compare: WorkPool.Work = { [self] in
            if verified.matches(stored, password) { return done(.allow(grant)) }
            if salt.unicodeScalars.contains("\u{FFFD}") { raiseAlarm("its salt is not UTF-8 text", request) }
            done(.deny(.badCredentials))
        }
        guard stored.isSlow else { return compare() }
        if !resources.hashing.submit(for: request.peerHost, compare) { done(.deny(.busy)) }
    }

    private func raiseAlarm(_ cause: String, _ request: AuthenticationRequest) {
        let place = rowAlarm.place(in: pool.query, request.value)
        rowAlarm.raise(
            "The user in \(Server.title) for \(place) cannot be read: \(cause.escaped)",
            for: rowAlarm.request(request.value))
    }
}
