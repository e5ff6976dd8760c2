import Buffers
import ConfigSchema
import Glibc

/// Logs in at the first address of the server's name that greets it.
///
/// The library could go through the addresses itself, but from the second on it connects with a blocking call.
enum MySQLDialer {
    /// The addresses that are left get equal shares of the time that is left.
    static func connect(to server: MySQLServer, deadline: Int64, keepsWaiting: MySQLSession.WaitHandler?)
        throws(MySQLError) -> MySQLHandle
    {
        let addresses = try addresses(of: server.address.host)
        var failures: [MySQLError] = []
        for address in addresses {
            let handle = try MySQLHandle(deadline: deadline, keepsWaiting: keepsWaiting)
            let now = MonotonicClock.milliseconds
            let end = now + (deadline - now) / Int64(addresses.count - failures.count)
            switch try MySQLLogin(server: server, handle: handle).run(at: address, greetingDeadline: end) {
            case .loggedIn:
                TCPKeepAlive.enable(on: handle.descriptor)
                return handle
            case .skipped(let error): failures.append(error)
            }
            if handle.isAborted { break }
        }
        guard addresses.count > 1 else { throw failures[0] }
        throw MySQLError(
            failures.allSatisfy { $0.kind == .timeout } ? .timeout : .connection,
            zip(addresses, failures).map { "\($0): \($1)" }.joined(separator: "; "),
            code: failures.compactMap(\.code).first)
    }

    /// At least one, in numeric form.
    private static func addresses(of host: String) throws(MySQLError) -> [String] {
        func failure(_ status: Int32) -> MySQLError {
            MySQLError(.connection, "cannot resolve \(host): \(String(cString: gai_strerror(status)))")
        }
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(host, nil, &hints, &list)
        guard status == 0, let list else { throw failure(status) }
        defer { freeaddrinfo(list) }
        var found: [String] = []
        for entry in sequence(first: list.pointee, next: { $0.ai_next?.pointee }) {
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let status = getnameinfo(
                entry.ai_addr, entry.ai_addrlen, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
            guard status == 0 else { throw failure(status) }
            let address = String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
            if !found.contains(address) { found.append(address) }
        }
        return found
    }
}
