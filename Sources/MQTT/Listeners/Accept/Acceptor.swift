package import Access
import Buffers
import CLinux
import Glibc
import Synchronization

/// A connection that has been accepted and counted in, on its way to a shard.
package struct Accepted: Sendable {
    let listener: Listener
    let descriptor: Int32
    let endpoints: Endpoints
    let opening: ListenerContext.Opening
}

/// The thread that accepts connections and deals them out to the shards in turn.
///
/// One listening socket per listener, so that a second broker on the same port is refused by the kernel, and an even
/// spread whatever the timing. Accepting is cold: the hand-over of a descriptor is one mail.
package final class Acceptor: @unchecked Sendable {  // `listeners` and `lastNumber` are the thread's once it runs
    /// Takes a connection over; called on the acceptor's thread.
    package typealias Adopt = @Sendable (Accepted) -> Void

    private struct Listening {
        /// Nil while it is closed.
        var socket: ListeningSocket?
        /// The same address again.
        let open: () throws(TransportError) -> ListeningSocket
        let listener: Listener
        var context: ListenerContext { listener.context }
        let targets: [Adopt]
        var next = 0
        var bucket: TokenBucket?
    }

    private var listeners: [Listening] = []
    private var lastNumber: UInt64 = 0
    private let event: Int32
    private let stopping = Atomic<Bool>(false)
    private let isClosed = Atomic<Bool>(false)
    private let lines: LogThrottle
    /// Connections get no descriptor from here on: the last ones are for what the node opens itself, its store above all. The system
    /// gives out the lowest that is free, so one of this number says that hardly any are left.
    private let firstReserved: Int32

    package init(lines: LogThrottle) throws(TransportError) {
        self.lines = lines
        var limits = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limits)
        let limit = Int32(clamping: limits.rlim_cur)
        firstReserved = limit - min(64, limit / 8)
        event = eventfd(0, Int32(EFD_CLOEXEC))
        guard event >= 0 else { throw TransportError("eventfd", errno) }
    }

    deinit { Glibc.close(event) }

    /// Binds and listens; before ``run()``.
    /// - Parameter targets: the shards, as takers of connections.
    /// - Returns: where it listens.
    package func listen(_ listener: Listener, targets: [Adopt]) throws(TransportError) -> String {
        let (context, options) = (listener.context, listener.options)
        func open(port: Int) throws(TransportError) -> (ListeningSocket, port: Int) {
            let (socket, port) =
                if let path = options.path {
                    (try ListeningSocket.unix(path: path, backlog: options.backlog), port: 0)
                } else {
                    try ListeningSocket.tcp(
                        host: options.host, port: port, isIPv6Only: options.isIPv6Only, backlog: options.backlog)
                }
            if options.path == nil { Self.configure(socket.descriptor, context, isTCP: true) }
            return (socket, port)
        }
        let (socket, port) = try open(port: options.port)
        let bucket = context.connectionRate.map { TokenBucket($0, now: MonotonicClock.milliseconds) }
        listeners.append(
            Listening(
                socket: socket, open: { () throws(TransportError) in try open(port: port).0 }, listener: listener,
                targets: targets, bucket: bucket))
        return options.address(port: port)
    }

    /// On the thread of ``run()``, or by the owner of one that does not run.
    package func closeListeners() {
        for listening in listeners { listening.socket?.close() }
        listeners = []
    }

    package func stop() {
        stopping.store(true, ordering: .releasing)
        wake()
    }

    /// Closes the listening sockets, so that who connects is refused by the system and a proxy goes on to the next server; or
    /// opens them again. From any thread; returns before it is done.
    package func setListening(_ isListening: Bool) {
        isClosed.store(!isListening, ordering: .releasing)
        wake()
    }

    /// The same for one listener; it stays closed while all are.
    package func setListening(_ isListening: Bool, _ context: ListenerContext) {
        context.isStopped.store(!isListening, ordering: .releasing)
        wake()
    }

    /// Whether that listener takes connections, or is about to.
    package func isListening(_ context: ListenerContext) -> Bool {
        !isClosed.load(ordering: .acquiring) && !context.isStopped.load(ordering: .acquiring)
    }

    private func wake() {
        var one: UInt64 = 1
        _ = Glibc.write(event, &one, 8)
    }

    /// Accepts until ``stop()``; on a thread of its own. Closes the listening sockets at the end.
    package func run() {
        var polls = listeners.map { pollfd(fd: $0.socket?.descriptor ?? -1, events: Int16(POLLIN), revents: 0) }
        polls.append(pollfd(fd: event, events: Int16(POLLIN), revents: 0))
        while !stopping.load(ordering: .acquiring) {
            let isComplete = adjustSockets(&polls)
            let pause = holdBack(&polls)
            let count = poll(&polls, nfds_t(polls.count), isComplete ? pause : pause < 0 ? 1000 : min(pause, 1000))
            guard count > 0 else { continue }
            if polls[listeners.count].revents != 0 {
                var value: UInt64 = 0
                _ = Glibc.read(event, &value, 8)
            }
            for position in listeners.indices where polls[position].revents != 0 {
                if !acceptBurst(&listeners[position]) {
                    // No descriptors left: give connections time to end instead of spinning.
                    var stop = [pollfd(fd: event, events: Int16(POLLIN), revents: 0)]
                    poll(&stop, 1, 200)
                }
            }
        }
        closeListeners()
    }

    /// Opens or closes the sockets, as ``setListening(_:)`` has it.
    /// - Returns: false when one could not be opened: to be tried again.
    private func adjustSockets(_ polls: inout [pollfd]) -> Bool {
        var isComplete = true
        for position in listeners.indices
        where (listeners[position].socket != nil) != isListening(listeners[position].context) {
            if listeners[position].socket != nil {
                listeners[position].socket?.close()
                listeners[position].socket = nil
            } else {
                do throws(TransportError) {
                    listeners[position].socket = try listeners[position].open()
                    listeners[position].context.socketError.withLock { $0 = nil }
                } catch {
                    isComplete = false
                    let text = "\(error)"
                    listeners[position].context.socketError.withLock { $0 = text }
                    lines.log(
                        .error, "Cannot reopen a listener; retrying every second.",
                        metadata: ["listener.id": "\(listeners[position].context.id)", "error": "\(error)"])
                }
            }
            polls[position].fd = listeners[position].socket?.descriptor ?? -1
        }
        return isComplete
    }

    /// Leaves out the listeners that have taken as many as they may for now: what comes waits in their backlog.
    /// - Returns: milliseconds until the first of them may go on; -1 when none waits.
    private func holdBack(_ polls: inout [pollfd]) -> Int32 {
        var pause: Int64 = .max
        for position in listeners.indices {
            let wait = listeners[position].bucket?.wait(now: MonotonicClock.milliseconds) ?? 0
            polls[position].events = wait == 0 ? Int16(POLLIN) : 0
            polls[position].revents = 0
            if wait > 0 { pause = min(pause, wait) }
        }
        return pause == .max ? -1 : Int32(clamping: pause)
    }

    /// Accepted TCP sockets take this over from the listening one; unix sockets do not.
    private static func configure(_ descriptor: Int32, _ context: ListenerContext, isTCP: Bool) {
        func set(_ level: Int32, _ option: Int32, _ value: Int) {
            var value = Int32(clamping: value)
            setsockopt(descriptor, level, option, &value, 4)
        }
        if let bytes = context.receiveBuffer { set(SOL_SOCKET, SO_RCVBUF, bytes) }
        if let bytes = context.sendBuffer { set(SOL_SOCKET, SO_SNDBUF, bytes) }
        guard isTCP else { return }
        if context.noDelay { set(Int32(IPPROTO_TCP), TCP_NODELAY, 1) }
        guard let keepAlive = context.keepAlive else { return }
        set(SOL_SOCKET, SO_KEEPALIVE, 1)
        set(Int32(IPPROTO_TCP), TCP_KEEPIDLE, keepAlive.idle)
        set(Int32(IPPROTO_TCP), TCP_KEEPINTVL, keepAlive.interval)
        set(Int32(IPPROTO_TCP), TCP_KEEPCNT, keepAlive.probes)
    }

    /// - Returns: false when the process or system has no more descriptors.
    private func acceptBurst(_ listening: inout Listening) -> Bool {
        guard let socket = listening.socket else { return true }
        for _ in 0..<64 {
            if let wait = listening.bucket?.wait(now: MonotonicClock.milliseconds), wait > 0 { return true }
            var address = SocketAddress()
            let descriptor = address.withMutablePointer {
                sluice_accept(socket.descriptor, $0, $1)
            }
            let isReserved = descriptor >= firstReserved
            if isReserved { Glibc.close(descriptor) }
            guard descriptor >= 0, !isReserved else {
                let code = isReserved ? EMFILE : errno
                guard [EMFILE, ENFILE, ENOMEM, ENOBUFS].contains(code) else { return true }
                lines.log(
                    .error, "Cannot accept connections; raise the open file limit.",
                    metadata: [
                        "listener.id": "\(listening.context.id)", "error": "\(TransportError("accept", code))",
                    ])
                return false
            }
            listening.bucket?.take(1, now: MonotonicClock.milliseconds)
            handOver(descriptor, address, &listening)
        }
        return true
    }

    private func handOver(_ descriptor: Int32, _ address: SocketAddress, _ listening: inout Listening) {
        let context = listening.context
        guard let opening = context.opening(for: address.network), context.admit() else {
            Glibc.close(descriptor)
            return
        }
        if address.isUnix { Self.configure(descriptor, context, isTCP: false) }
        lastNumber += 1
        let endpoints = Endpoints(
            number: lastNumber,
            // Who reaches a unix socket is on this machine.
            peerHost: address.isUnix ? "127.0.0.1" : address.host, peerPort: address.port,
            localName: SocketAddress.local(of: descriptor)?.text ?? "")
        listening.targets[listening.next % listening.targets.count](
            Accepted(listener: listening.listener, descriptor: descriptor, endpoints: endpoints, opening: opening))
        listening.next &+= 1
    }
}
