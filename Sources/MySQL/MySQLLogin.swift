import Buffers
import CMariaDB
import ConfigSchema
import Glibc

/// Connects a handle to the first address of the server's name that greets it, and logs in.
///
/// The library gets the name, which it checks against the certificate, and goes through the addresses itself. While it waits
/// for each TCP connection, the greeting is peeked at, and a reported timeout makes it go on to the next. So it never talks to
/// a server without TLS, to which it would send the login in plain text unless it verifies certificates.
struct MySQLLogin {
    private static let systemCAs = "/etc/ssl/certs/ca-certificates.crt"
    /// Of one row of a result.
    private static let maxIncomingBytes = 64 << 20
    /// Connector/C 3.4 verifies nothing if this is set.
    private static let verificationSwitch = "MARIADB_TLS_DISABLE_PEER_VERIFICATION"

    private let server: MySQLServer
    private let handle: MySQLHandle
    private var greeting: MySQLGreeting?
    /// Of the addresses that were skipped.
    private var failures: [MySQLError] = []

    static func connect(_ handle: MySQLHandle, to server: MySQLServer) throws(MySQLError) {
        var login = MySQLLogin(server: server, handle: handle)
        let addressCount = try login.countAddresses()
        try login.setOptions()
        guard login.logIn(addressCount) else { throw login.failure }
        guard !server.tls.isEnabled || mysql_get_ssl_cipher(handle.pointer) != nil else { throw login.lackOfTLS }
    }

    private var lackOfTLS: MySQLError {
        MySQLError(.connection, "the server at \(server.address) does not offer TLS, which ssl.enable requires")
    }

    private var failure: MySQLError {
        let error = handle.error
        guard let greeting else {
            return failures.first { $0.code != nil } ?? failures.first { $0.kind != .timeout } ?? failures.first
                ?? error
        }
        guard error.kind != .timeout else { return error }
        // Without the plugin that the greeting names, the library sends no password, and the server denies access.
        let library = MySQLLibrary.shared
        let missing = library.missingPlugins.first {
            error.description.contains($0) || error.code == 1045 && greeting.loginPlugin == $0
        }
        let advice = missing.map { "; the login plugin \($0).so of libmariadb is missing in \(library.pluginFolder)" }
        return MySQLError(.connection, error.description + (advice ?? ""), code: error.code)
    }

    private func countAddresses() throws(MySQLError) -> Int {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(server.address.host, nil, &hints, &list)
        guard status == 0, let list else {
            let reason = String(cString: gai_strerror(status))
            throw MySQLError(.connection, "cannot resolve \(server.address.host): \(reason)")
        }
        defer { freeaddrinfo(list) }
        return sequence(first: list, next: { $0.pointee.ai_next }).count { _ in true }
    }

    /// The library reads option files only on request.
    private func setOptions() throws(MySQLError) {
        try set(MYSQL_OPT_PROTOCOL, number: UInt32(MYSQL_PROTOCOL_TCP.rawValue))
        try set(MYSQL_OPT_LOCAL_INFILE, number: UInt32(0))
        try set(MYSQL_OPT_MAX_ALLOWED_PACKET, number: Self.maxIncomingBytes)
        // It would repeat a failing look-up of the name for 30 seconds.
        try set(MYSQL_OPT_CONNECT_TIMEOUT, number: UInt32(1))
        try set(MYSQL_SET_CHARSET_NAME, "utf8mb4")
        try set(MYSQL_PLUGIN_DIR, MySQLLibrary.shared.pluginFolder)
        try set(MARIADB_OPT_RESTRICTED_AUTH, MySQLLibrary.loginPlugins.joined(separator: ","))
        let tls = server.tls
        let verifies = tls.isEnabled && tls.verifies
        // From 3.4 on, verification is the default, and implies TLS.
        try set(MYSQL_OPT_SSL_VERIFY_SERVER_CERT, number: my_bool(verifies ? 1 : 0))
        try set(MYSQL_OPT_SSL_ENFORCE, number: my_bool(tls.isEnabled ? 1 : 0))
        guard tls.isEnabled else { return }
        guard !verifies || getenv(Self.verificationSwitch) == nil else {
            throw MySQLError(.connection, "the server cannot be verified while \(Self.verificationSwitch) is set")
        }
        try set(MARIADB_OPT_TLS_VERSION, "TLSv1.2,TLSv1.3")
        // An encrypted key must fail instead of asking on the terminal.
        try set(MARIADB_OPT_TLS_PASSPHRASE, "none")
        // Without a file, 3.4 also accepts certificates that no CA has signed.
        if verifies { try set(MYSQL_OPT_SSL_CA, tls.caCertificateFile ?? Self.systemCAs) }
        if let file = tls.certificateFile { try set(MYSQL_OPT_SSL_CERT, file) }
        if let file = tls.keyFile { try set(MYSQL_OPT_SSL_KEY, file) }
    }

    private func set(_ option: mysql_option, number: some FixedWidthInteger) throws(MySQLError) {
        try check(withUnsafeBytes(of: number) { mysql_options(handle.pointer, option, $0.baseAddress) }, option)
    }

    private func set(_ option: mysql_option, _ text: String) throws(MySQLError) {
        try check(mysql_options(handle.pointer, option, text), option)
    }

    private func check(_ status: Int32, _ option: mysql_option) throws(MySQLError) {
        guard status == 0 else { throw MySQLError(.connection, "libmariadb has refused its option \(option.rawValue)") }
    }

    /// - Returns: whether it has succeeded.
    private mutating func logIn(_ addressCount: Int) -> Bool {
        // Without a password, the library would take one from the environment.
        let texts = [server.address.host, server.username, server.password?.revealed ?? "", server.database]
        let copies = texts.map { strdup($0) }
        defer { for copy in copies { free(copy) } }
        guard !copies.contains(nil) else { return false }
        // An UPDATE counts the rows that it matches, also if they keep their values.
        let flags = UInt(CLIENT_FOUND_ROWS) | UInt(CLIENT_MULTI_RESULTS) | UInt(CLIENT_PS_MULTI_RESULTS)
        let pointer = handle.pointer
        var connected: UnsafeMutablePointer<MYSQL>?
        var status = mysql_real_connect_start(
            &connected, pointer, copies[0], copies[1], copies[2], copies[3], UInt32(server.address.port), nil, flags)
        while status & MYSQL_WAIT_WRITE != 0, greeting == nil {
            do {
                greeting = try awaitGreeting(addressesLeft: addressCount - failures.count)
            } catch {
                failures.append(error)
                status = mysql_real_connect_cont(&connected, pointer, MYSQL_WAIT_TIMEOUT)
            }
        }
        handle.timingHandshake { [handle] in
            handle.complete(status) { mysql_real_connect_cont(&connected, pointer, $0) }
        }
        return connected != nil
    }

    /// The addresses that are left get equal shares of the time that is left.
    private func awaitGreeting(addressesLeft: Int) throws(MySQLError) -> MySQLGreeting {
        let now = MonotonicClock.milliseconds
        let end = now + (handle.deadline - now) / Int64(max(1, addressesLeft))
        var bytes = [UInt8](repeating: 0, count: MySQLGreeting.maxBytes)
        while handle.wait(for: POLLIN, until: end) {
            let count = recv(handle.descriptor, &bytes, bytes.count, Int32(MSG_PEEK | MSG_DONTWAIT))
            guard count > 0 else {
                let reason = count == 0 ? "it has closed the connection" : String(cString: strerror(errno))
                throw MySQLError(.connection, "cannot connect to \(server.address): \(reason)")
            }
            if let greeting = try MySQLGreeting(bytes[..<count], from: server.address) {
                guard greeting.offersTLS || !server.tls.isEnabled else { throw lackOfTLS }
                return greeting
            }
            // The socket stays readable while the rest is on its way.
            usleep(5000)
        }
        throw MySQLError(.timeout, "the connection attempt timed out")
    }
}
