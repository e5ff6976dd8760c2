import Buffers
import ConfigSchema

/// Logs in at the first address of the server's name that greets it.
///
/// The library could go through the addresses itself, but from the second on it connects with a blocking call.
enum MySQLDialer {
    /// The addresses that are left get equal shares of the time that is left.
    static func connect(to server: MySQLServer, deadline: Int64, keepsWaiting: MySQLSession.WaitHandler?)
        throws(MySQLError) -> MySQLHandle
    {
        let addresses = try server.address.resolve { MySQLError(.connection, $0) }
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
}
