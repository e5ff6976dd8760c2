import Buffers
import CPostgreSQL
import ConfigSchema
import Glibc
import Synchronization

/// Tries the addresses of a server's hosts in turn, until one gives a connection. Of several, only a writable server counts.
/// libpq has such a list too, but without a timeout for each address unless it may block.
///
/// It blocks only for the look-up of a host's name. Times are monotonic milliseconds. Confined to one thread.
package final class PostgreSQLDialer {
    package enum Limit {
        case eachAddress(milliseconds: Int64)
        /// The addresses that are left get equal shares of the time that is left.
        case deadline(Int64)
    }

    struct Address: Equatable {
        let server: ServerAddress
        let ip: String
    }

    /// The address of the last connection. It is tried first, so that a dead host does not delay every connection.
    final class LastAddress: Sendable {
        fileprivate let value = Mutex<Address?>(nil)
    }

    /// Whether to wait until the socket is writable, instead of readable.
    package private(set) var wantsWrite = true
    /// When ``skipAddress()`` is due.
    package private(set) var deadline: Int64 = 0

    private let server: PostgreSQLServer
    private let limit: Limit
    private let acceptsReadOnly: Bool
    private let preferred: Address?
    /// Not looked up yet.
    private var hosts: [ServerAddress]
    private var addresses: [Address] = []
    /// Those that may have failed only for being read-only.
    private var fallbacks: [Address] = []
    private var needsWritable: Bool
    private var attempt: (address: Address, handle: OpaquePointer)?
    /// The attempt is connected, and waits for the server to say whether it is writable.
    private var isAsking = false
    private var failures: [(address: String, error: PostgreSQLError)] = []

    /// - Parameter acceptsReadOnly: whether a read-only server is used if none is writable.
    package init(_ server: PostgreSQLServer, limit: Limit, acceptsReadOnly: Bool) throws(PostgreSQLError) {
        assert(!server.hosts.isEmpty, "The configuration has a host.")
        self.server = server
        self.limit = limit
        self.acceptsReadOnly = acceptsReadOnly
        let preferred = server.lastAddress.value.withLock { $0 }
        self.preferred = preferred
        hosts = server.hosts.filter { $0 == preferred?.server } + server.hosts.filter { $0 != preferred?.server }
        needsWritable = hosts.count > 1
        try startNext()
    }

    deinit { if let attempt { PQfinish(attempt.handle) } }

    /// It changes with each address.
    package var descriptor: Int32 { attempt.map { PQsocket($0.handle) } ?? -1 }

    /// Continues when the socket is ready.
    /// - Returns: nil if it waits for the socket again.
    package func advance() throws(PostgreSQLError) -> PostgreSQLPipeline? {
        try continueAttempt().map(PostgreSQLPipeline.init)
    }

    /// The current address has not answered in time.
    package func skipAddress() throws(PostgreSQLError) {
        try skip(PostgreSQLError(.timeout, "the connection attempt timed out"))
    }

    /// Blocks.
    /// - Returns: a non-blocking connection in pipeline mode, which the caller has to finish.
    func waitForConnection() throws(PostgreSQLError) -> OpaquePointer {
        while true {
            var socket = pollfd(fd: descriptor, events: Int16(wantsWrite ? POLLOUT : POLLIN), revents: 0)
            let left = deadline - MonotonicClock.milliseconds
            if left <= 0 {
                try skipAddress()
            } else if poll(&socket, 1, Int32(clamping: left)) > 0, let handle = try continueAttempt() {
                return handle
            }
        }
    }

    private func continueAttempt() throws(PostgreSQLError) -> OpaquePointer? {
        guard let (address, handle) = attempt else { preconditionFailure("A dialer is dropped after its result.") }
        if isAsking { return try readAnswer(address, handle) }
        let status = PQconnectPoll(handle)
        wantsWrite = status == PGRES_POLLING_WRITING
        if status == PGRES_POLLING_FAILED {
            let error = PostgreSQLError(connecting: handle)
            if acceptsReadOnly, needsWritable, error.state == nil { fallbacks.append(address) }
            try skip(error)
        }
        guard status == PGRES_POLLING_OK else { return nil }
        PQsetErrorVerbosity(handle, PQERRORS_DEFAULT)
        guard needsWritable, !acceptsReadOnly else { return try accept(address, handle) }
        // libpq's own check believes what a pooler has remembered from before a promotion.
        isAsking = true
        if PQsendQuery(handle, "SHOW transaction_read_only") != 1 { try skip(PostgreSQLError(connection: handle)) }
        return nil
    }

    private func readAnswer(_ address: Address, _ handle: OpaquePointer) throws(PostgreSQLError) -> OpaquePointer? {
        var failure = PQconsumeInput(handle) == 1 ? nil : PostgreSQLError(connection: handle)
        while failure == nil, PQisBusy(handle) == 0 {
            guard let result = PQgetResult(handle) else { return try accept(address, handle) }
            defer { PQclear(result) }
            if PQntuples(result) != 1 {
                failure = PostgreSQLError(result: result, of: handle)
            } else if String(cString: PQgetvalue(result, 0, 0)) != "off" {
                failure = PostgreSQLError(.connection, "the server at \(address.server) is read-only")
            }
        }
        if let failure { try skip(failure) }
        return nil
    }

    private func skip(_ error: PostgreSQLError) throws(PostgreSQLError) {
        endAttempt(error)
        try startNext()
    }

    private func accept(_ address: Address, _ handle: OpaquePointer) throws(PostgreSQLError) -> OpaquePointer {
        guard PQsetnonblocking(handle, 1) == 0, PQenterPipelineMode(handle) == 1 else {
            throw PostgreSQLError(connection: handle)
        }
        TCPKeepAlive.enable(on: PQsocket(handle))
        server.lastAddress.value.withLock { $0 = address }
        attempt = nil
        return handle
    }

    private func endAttempt(_ error: PostgreSQLError) {
        guard let (address, handle) = attempt.take() else { return }
        PQfinish(handle)
        isAsking = false
        note(error, at: "\(address.server)")
    }

    private func note(_ error: PostgreSQLError, at address: String) {
        guard !failures.contains(where: { $0.address == address && $0.error.description == error.description })
        else { return }
        failures.append((address, error))
    }

    private func startNext() throws(PostgreSQLError) {
        while let address = nextAddress() {
            // With a fallback, a wrong answer does no harm, and a query might have to wait for a pooler's server.
            let handle = try server.startConnection(to: address, needsWritable: needsWritable && acceptsReadOnly)
            attempt = (address, handle)
            PQsetErrorVerbosity(handle, PQERRORS_VERBOSE)
            guard PQstatus(handle) != CONNECTION_BAD else {
                endAttempt(PostgreSQLError(connecting: handle))
                continue
            }
            wantsWrite = true
            deadline = nextDeadline()
            return
        }
        throw PostgreSQLError(failures: failures)
    }

    private func nextDeadline() -> Int64 {
        let now = MonotonicClock.milliseconds
        switch limit {
        case .eachAddress(let milliseconds): return now + milliseconds
        case .deadline(let end): return now + (end - now) / Int64(1 + addresses.count + hosts.count + fallbacks.count)
        }
    }

    private func nextAddress() -> Address? {
        while addresses.isEmpty, !hosts.isEmpty {
            let host = hosts.removeFirst()
            do {
                let found = try host.resolve { PostgreSQLError(.connection, $0) }.map { Address(server: host, ip: $0) }
                addresses = found.filter { $0 == preferred } + found.filter { $0 != preferred }
                needsWritable = needsWritable || found.count > 1
            } catch {
                note(error, at: "\(host)")
            }
        }
        if addresses.isEmpty {
            addresses = exchange(&fallbacks, with: [])
            needsWritable = false
        }
        return addresses.isEmpty ? nil : addresses.removeFirst()
    }
}
