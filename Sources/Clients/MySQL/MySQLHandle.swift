import Buffers
import CMariaDB
import Glibc

/// The library's connection. It runs each of the library's non-blocking calls to its end, so none is ever left suspended: at
/// the deadline it shuts the socket down, which makes the call fail. Confined to one thread at a time.
final class MySQLHandle {
    /// The milliseconds between two calls of ``keepsWaiting``.
    private static let waitInterval: Int64 = 50
    /// The library resolves names and runs OpenSSL on a stack of its own, of only 60 KB by default.
    private static let stackBytes = 512 << 10

    /// Holds the handle that this thread is connecting, unretained, since the library's callback has no context.
    private static let connecting: pthread_key_t = {
        var key = pthread_key_t()
        let status = pthread_key_create(&key, nil)
        precondition(status == 0, "The process uses few thread keys.")
        return key
    }()

    let pointer: UnsafeMutablePointer<MYSQL>
    /// Monotonic milliseconds.
    var deadline: Int64
    /// A call was cut off, which has ended the connection.
    private(set) var isAborted = false
    private let keepsWaiting: MySQLSession.WaitHandler?
    private var nextQuestion: Int64 = 0
    private var statements: Set<UnsafeMutablePointer<MYSQL_STMT>> = []

    init(deadline: Int64, keepsWaiting: MySQLSession.WaitHandler?) throws(MySQLError) {
        _ = MySQLLibrary.shared
        guard let pointer = mysql_init(nil) else { throw .outOfMemory }
        var stackBytes = Self.stackBytes
        guard mysql_options(pointer, MYSQL_OPT_NONBLOCK, &stackBytes) == 0 else {
            mysql_close(pointer)
            throw .outOfMemory
        }
        self.pointer = pointer
        self.deadline = deadline
        self.keepsWaiting = keepsWaiting
    }

    /// It says goodbye if the socket takes that at once. Statements are freed afterwards, when that needs no network.
    deinit {
        deadline = 0
        complete(mysql_close_start(pointer)) { mysql_close_cont(pointer, $0) }
        for statement in statements { mysql_stmt_close(statement) }
    }

    var descriptor: Int32 { mysql_get_socket(pointer) }

    /// Why the last call has failed.
    var error: MySQLError {
        guard !isAborted else { return .timeout }
        return MySQLError(
            code: Int(mysql_errno(pointer)), state: String(cString: mysql_sqlstate(pointer)),
            message: String(cString: mysql_error(pointer)))
    }

    /// The server's error in the last packet. The library calls that packet malformed if it has one of the library's own numbers,
    /// which SIGNAL can set. [MySQL protocol, "ERR_Packet"]
    var errorInLastPacket: MySQLError? {
        // The library ends each packet with a zero byte, and frees it with the connection.
        guard pointer.pointee.net.pvio != nil, let packet = pointer.pointee.net.read_pos, packet[0] == 0xFF,
            packet[3] == UInt8(ascii: "#")
        else { return nil }
        let text = String(cString: packet + 4)
        return MySQLError(
            serverCode: Int(packet[1]) | Int(packet[2]) << 8, state: String(text.prefix(5)),
            message: String(text.dropFirst(5)))
    }

    /// - Parameters:
    ///   - status: of the call's `_start` function.
    ///   - resume: calls its `_cont` function.
    func complete(_ status: Int32, _ resume: (Int32) -> Int32) {
        var status = status
        while status != 0 {
            let events = (status & MYSQL_WAIT_READ == 0 ? 0 : POLLIN) | (status & MYSQL_WAIT_WRITE == 0 ? 0 : POLLOUT)
            status = resume(waitOrAbort(for: events) ? status & ~MYSQL_WAIT_TIMEOUT : MYSQL_WAIT_TIMEOUT)
        }
    }

    /// The library waits for the TLS handshake with a blocking call even in its non-blocking mode. This takes its place.
    func timingHandshake(_ body: () -> Void) {
        let wait: @convention(c) (Int32, my_bool, Int32) -> Int32 = { _, reads, _ in
            guard let current = pthread_getspecific(MySQLHandle.connecting) else { return 0 }
            let handle = Unmanaged<MySQLHandle>.fromOpaque(current).takeUnretainedValue()
            return handle.waitOrAbort(for: reads == 0 ? POLLOUT : POLLIN) ? 1 : 0
        }
        mysql_options(pointer, MARIADB_OPT_IO_WAIT, unsafeBitCast(wait, to: UnsafeRawPointer.self))
        pthread_setspecific(Self.connecting, Unmanaged.passUnretained(self).toOpaque())
        body()
        pthread_setspecific(Self.connecting, nil)
        mysql_options(pointer, MARIADB_OPT_IO_WAIT, nil)
    }

    /// - Returns: whether the socket has become ready or has failed in time.
    func wait(for events: Int32, until end: Int64) -> Bool {
        var socket = pollfd(fd: descriptor, events: Int16(events), revents: 0)
        while !isAborted, case let now = MonotonicClock.milliseconds, now < end {
            var time = end - now
            if let keepsWaiting {
                if now >= nextQuestion {
                    nextQuestion = now + Self.waitInterval
                    isAborted = !keepsWaiting(socket.fd)
                    continue
                }
                time = min(time, nextQuestion - now)
            }
            if poll(&socket, 1, Int32(clamping: time)) > 0 { return true }
        }
        return false
    }

    /// It lasts until ``close(_:)`` or the end of the handle.
    func makeStatement() throws(MySQLError) -> UnsafeMutablePointer<MYSQL_STMT> {
        guard let statement = mysql_stmt_init(pointer) else { throw .outOfMemory }
        statements.insert(statement)
        return statement
    }

    /// The server does not answer it. If it fails, so does the next call.
    func close(_ statement: UnsafeMutablePointer<MYSQL_STMT>) {
        guard statements.remove(statement) != nil else { preconditionFailure("A statement is closed once.") }
        var failed: my_bool = 0
        complete(mysql_stmt_close_start(&failed, statement)) { mysql_stmt_close_cont(&failed, statement, $0) }
    }

    private func waitOrAbort(for events: Int32) -> Bool {
        guard !wait(for: events, until: deadline) else { return true }
        isAborted = true
        shutdown(descriptor, Int32(SHUT_RDWR))
        return false
    }
}
