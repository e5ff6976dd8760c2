package import MQTTCodec
import NIOCore
import NIOPosix
import Synchronization

/// Runs one connection at a time, with its timers, on a thread that all such clients share. The thread starts with the first
/// client, and nothing on it may block.
///
/// `@unchecked Sendable`: all but ``execute(after:_:)``, ``wait(for:)`` and ``traffic`` is confined to that thread.
package final class BackgroundClient: @unchecked Sendable {
    private static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    /// Nil between connections.
    package private(set) var connection: ClientConnection?
    private let loop = group.next()
    private var timer: RepeatedTask?
    private let measured = Mutex((sent: 0, blocking: 0))

    package init() {}

    /// The connection's ``ClientConnection/sentBytes`` and ``ClientConnection/blockingBytes``, up to half a second ago.
    package var traffic: (sent: Int, blocking: Int) { measured.withLock { $0 } }

    /// - Returns: why the TLS files that the endpoint names cannot be used. The host's CA certificates are not among them:
    ///   they may be installed later, and each connection reports their absence.
    package static func problem(with endpoint: Endpoint) -> String? {
        var endpoint = endpoint
        if endpoint.caFile == nil { endpoint.verifiesServer = false }
        do { _ = try Dialer.context(endpoint) } catch { return error.reason }
        return nil
    }

    package func execute(after delay: Duration = .zero, _ body: @escaping @Sendable () -> Void) {
        if delay == .zero { loop.execute(body) } else { loop.scheduleTask(in: TimeAmount(delay), body) }
    }

    /// Runs `body` on the client's thread, and blocks another thread until it has returned.
    package func wait<Result: Sendable>(for body: @escaping @Sendable () -> Result) -> Result {
        do { return try loop.submit(body).wait() } catch { preconditionFailure("The loop is never shut down.") }
    }

    /// Reads the TLS files and resolves the host anew.
    /// - Parameter notify: gets nothing after `failed`, `dropped` or ``close(isFinal:)``.
    package func open(
        _ endpoint: Endpoint, _ connect: ConnectPacket, timeout setupTimeout: Duration, role: any ClientRole,
        notify: @escaping (ClientConnection.Event) -> Void
    ) {
        loop.assertInEventLoop()
        assert(connection == nil, "The previous connection has ended.")
        let dialer: Dialer
        do { dialer = try Dialer(endpoint, loop: loop) } catch { return notify(.failed(.other(error))) }
        let shared = ClientConnection.Shared()
        let made = ClientConnection(
            connect, role: role, shared: shared, setupTimeout: Int(TimeAmount(setupTimeout).nanoseconds),
            onlinePayload: endpoint.onlinePayload)
        shared.notify = { [self, weak made] event in
            guard let made, made === connection else { return }
            switch event {
            case .failed, .dropped: forget()
            case .established, .read: break
            }
            notify(event)
        }
        connection = made
        measured.withLock { $0 = (0, 0) }
        timer = loop.scheduleRepeatedTask(initialDelay: .milliseconds(500), delay: .milliseconds(500)) { [self] _ in
            made.measureTraffic(now: made.now)
            measured.withLock { $0 = (made.sentBytes, made.blockingBytes) }
            made.checkTimers(now: made.now)
        }
        dialer.open(made)
    }

    /// - Parameter isFinal: whether no connection follows, here or on another node.
    package func close(isFinal: Bool = false) { _ = forget()?.disconnect(isFinal: isFinal) }

    @discardableResult
    private func forget() -> ClientConnection? {
        loop.assertInEventLoop()
        timer.take()?.cancel()
        return connection.take()
    }
}
