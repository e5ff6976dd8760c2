import Buffers
import CMariaDB
import ConfigSchema
import Glibc

/// Connects a handle to one address of the server, and logs in.
///
/// While the library waits for the TCP connection, the greeting is peeked at. So it never talks to a server without TLS, to which
/// it would send the login in plain text unless it verifies certificates.
struct MySQLLogin {
    enum Outcome {
        case loggedIn
        /// The address has not sent a usable greeting, and has got nothing.
        case skipped(MySQLError)
    }

    /// Of one row of a result.
    private static let maxIncomingBytes = 64 << 20
    /// Connector/C 3.4 verifies nothing if this is set.
    private static let verificationSwitch = "MARIADB_TLS_DISABLE_PEER_VERIFICATION"

    let server: MySQLServer
    let handle: MySQLHandle

    /// - Parameter address: numeric.
    func run(at address: String, greetingDeadline: Int64) throws(MySQLError) -> Outcome {
        try setOptions()
        let name = server.address.host
        let room = address + String(repeating: "\0", count: name.utf8.count)
        // Without a password, the library would take one from the environment.
        let texts = [room, server.username, server.password?.revealed ?? "", server.database].map(Self.copy)
        defer { for text in texts { text.deallocate() } }
        let flags =
            (server.countsUnchangedRows ? UInt(CLIENT_FOUND_ROWS) : 0) | UInt(CLIENT_MULTI_RESULTS)
            | UInt(CLIENT_PS_MULTI_RESULTS)
        let pointer = handle.pointer
        var connected: UnsafeMutablePointer<MYSQL>?
        var status = mysql_real_connect_start(
            &connected, pointer, texts[0], texts[1], texts[2], texts[3], UInt32(server.address.port), nil, flags)
        guard status != 0 else { return .skipped(handle.error) }
        let greeting: MySQLGreeting
        do { greeting = try awaitGreeting(until: greetingDeadline) } catch {
            while status != 0 { status = mysql_real_connect_cont(&connected, pointer, MYSQL_WAIT_TIMEOUT) }
            return .skipped(error)
        }
        // The library has one text for the address and for the certificate's name, and copies it only after the greeting.
        strcpy(texts[0], name)
        handle.timingHandshake {
            handle.complete(status) { mysql_real_connect_cont(&connected, pointer, $0) }
        }
        guard connected != nil else { throw failure(after: greeting) }
        if server.tls.isEnabled { try finishTLS() }
        return .loggedIn
    }

    private static func copy(_ text: String) -> UnsafeMutablePointer<CChar> {
        let bytes = Array(text.utf8CString)
        let copy = UnsafeMutablePointer<CChar>.allocate(capacity: bytes.count)
        copy.initialize(from: bytes, count: bytes.count)
        return copy
    }

    private func finishTLS() throws(MySQLError) {
        guard mysql_get_ssl_cipher(handle.pointer) != nil else { throw lackOfTLS }
        guard !server.tls.verifies || handle.pointer.pointee.host.map({ String(cString: $0) }) == server.address.host
        else {
            throw MySQLError(.connection, "libmariadb has not checked the certificate for \(server.address.host)")
        }
        // The library has made the socket blocking, so OpenSSL would wait beyond any deadline. It does not set the mode again.
        let flags = fcntl(handle.descriptor, F_GETFL)
        guard flags >= 0, fcntl(handle.descriptor, F_SETFL, flags | O_NONBLOCK) == 0 else {
            throw MySQLError(.connection, "cannot make the socket non-blocking: \(String(cString: strerror(errno)))")
        }
    }

    private var lackOfTLS: MySQLError {
        MySQLError(.connection, "the server at \(server.address) does not offer TLS, which ssl.enable requires")
    }

    private func failure(after greeting: MySQLGreeting) -> MySQLError {
        let error = handle.error
        guard error.kind != .timeout else { return error }
        // Without the plugin that the greeting names, the library sends no password, and the server denies access.
        let library = MySQLLibrary.shared
        let missing = library.missingPlugins.first {
            error.description.contains($0) || error.code == 1045 && greeting.loginPlugin == $0
        }
        let advice = missing.map { "; the login plugin \($0).so of libmariadb is missing in \(library.pluginFolder)" }
        return MySQLError(.connection, error.description + (advice ?? ""), code: error.code)
    }

    /// The library reads option files only on request.
    private func setOptions() throws(MySQLError) {
        try set(MYSQL_OPT_PROTOCOL, number: UInt32(MYSQL_PROTOCOL_TCP.rawValue))
        try set(MYSQL_OPT_LOCAL_INFILE, number: UInt32(0))
        try set(MYSQL_OPT_MAX_ALLOWED_PACKET, number: Self.maxIncomingBytes)
        // With TLS, each read of the login blocks for up to so many seconds before the deadline is checked.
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
        if verifies { try set(MYSQL_OPT_SSL_CA, authoritiesFile()) }
        if let file = tls.certificateFile { try set(MYSQL_OPT_SSL_CERT, file) }
        if let file = tls.keyFile { try set(MYSQL_OPT_SSL_KEY, file) }
    }

    private func authoritiesFile() throws(MySQLError) -> String {
        if let file = server.tls.caCertificateFile { return file }
        do { return try SystemAuthorities.file() } catch { throw MySQLError(.connection, error.description) }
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

    private func awaitGreeting(until end: Int64) throws(MySQLError) -> MySQLGreeting {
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
