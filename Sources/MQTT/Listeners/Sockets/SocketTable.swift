package import Access
import Buffers
import CLinux
import Glibc
import Logging

/// The sockets of one shard, and the epoll instance that watches them.
///
/// Each readable socket gets one `recv` per tick, into a buffer that all of them share. Epoll is level-triggered, so a
/// socket with more to read is reported again after the others; ``readBacklog(maxBytes:now:)`` reads it earlier.
///
/// Confined to the thread that runs the shard's tick, except where a method says otherwise.
package final class SocketTable {
    /// Creates the delegate of a connection that is ready for MQTT. `acceptedAt` starts the CONNECT timeout.
    package typealias MakeDelegate = (Transport, Endpoints, ListenerContext, _ acceptedAt: Int64) ->
        any TransportDelegate

    private static let maxEvents = 512
    /// A handshake step can take a millisecond, during which established connections wait.
    private static let maxHandshakeStepsPerTick = 8
    /// The token of the event descriptor. A socket's token is its slot's generation and index.
    private static let wakeToken = UInt64.max

    let buffers = SocketBuffers()
    let lines: LogThrottle
    let makeDelegate: MakeDelegate
    private let epoll: Int32
    private let wakeEvent: Int32
    private let events: UnsafeMutablePointer<epoll_event>
    private var eventCount = 0
    private var coalescer: WakeupCoalescer
    private var slots: [SocketTransport?] = []
    private var generations: [UInt32] = []
    private var freeSlots: [Int] = []
    private var handshakeStepsLeft = 0
    /// The tokens of the sockets whose last read in this tick filled the buffer.
    private var backlogged: [UInt64] = []
    /// No socket has an earlier deadline. Monotonic milliseconds, as all times here.
    private var earliestDeadline = Int64.max

    /// - Parameter wakeupWindow: in nanoseconds; see ``WakeupCoalescer``.
    package init(lines: LogThrottle, wakeupWindow: Int64, makeDelegate: @escaping MakeDelegate) throws(TransportError) {
        let epoll = epoll_create1(Int32(EPOLL_CLOEXEC))
        guard epoll >= 0 else { throw TransportError("epoll_create1", errno) }
        let wakeEvent = eventfd(0, Int32(EFD_CLOEXEC | EFD_NONBLOCK))
        // Edge-triggered: each write is an event, so the descriptor is never read.
        var registration = epoll_event(
            events: EPOLLIN.rawValue | EPOLLET.rawValue, data: epoll_data_t(u64: Self.wakeToken))
        guard wakeEvent >= 0, epoll_ctl(epoll, EPOLL_CTL_ADD, wakeEvent, &registration) == 0 else {
            let error = TransportError(wakeEvent < 0 ? "eventfd" : "epoll_ctl", errno)
            if wakeEvent >= 0 { Glibc.close(wakeEvent) }
            Glibc.close(epoll)
            throw error
        }
        self.epoll = epoll
        self.wakeEvent = wakeEvent
        self.lines = lines
        self.makeDelegate = makeDelegate
        coalescer = WakeupCoalescer(window: wakeupWindow)
        events = .allocate(capacity: Self.maxEvents)
    }

    deinit {
        events.deallocate()
        Glibc.close(wakeEvent)
        Glibc.close(epoll)
    }

    // MARK: The loop

    /// Blocks until there are events. Called between ticks, by the one thread that calls ``handleEvents(now:)``.
    package func wait(milliseconds: Int32) {
        if milliseconds != 0, case let delay = coalescer.delay(now: MonotonicClock.nanoseconds), delay > 0 {
            var time = timespec(tv_sec: 0, tv_nsec: Int(delay))
            nanosleep(&time, nil)
        }
        eventCount = Int(max(0, epoll_wait(epoll, events, Int32(Self.maxEvents), milliseconds)))
        coalescer.noteWakeup(now: MonotonicClock.nanoseconds)
        for position in 0..<eventCount where events[position].data.u64 != Self.wakeToken {
            coalescer.noteEvent(slot: Self.slot(of: events[position].data.u64))
        }
    }

    /// Ends the current or the next wait. From any thread.
    package func interruptWait() {
        var one: UInt64 = 1
        _ = Glibc.write(wakeEvent, &one, 8)
    }

    /// Reads and writes the sockets that the last wait reported.
    package func handleEvents(now: Int64) {
        handshakeStepsLeft = Self.maxHandshakeStepsPerTick
        if !backlogged.isEmpty { backlogged.removeAll(keepingCapacity: true) }
        for position in 0..<eventCount {
            let event = events[position]
            guard event.data.u64 != Self.wakeToken, let transport = transport(event.data.u64) else { continue }
            if event.events & EPOLLOUT.rawValue != 0 { transport.becameWritable() }
            if event.events & EPOLLIN.rawValue != 0 {
                if transport.read(now: now) { backlogged.append(event.data.u64) }
            } else if event.events & (EPOLLHUP.rawValue | EPOLLERR.rawValue) != 0 {
                transport.peerGone()
            }
        }
        eventCount = 0
    }

    /// See ``WakeupCoalescer/noteThrottledClient()``.
    package func noteThrottledClient() { coalescer.noteThrottledClient() }

    /// Reads the sockets that had more than one buffer, in turn, until this tick's full reads add up to `maxBytes`.
    package func readBacklog(maxBytes: Int, now: Int64) {
        var position = 0
        while position < backlogged.count, backlogged.count * SocketBuffers.chunkSize < maxBytes {
            let token = backlogged[position]
            position += 1
            if let transport = transport(token), transport.isReading, transport.read(now: now) {
                backlogged.append(token)
            }
        }
    }

    /// Nil if the socket has closed.
    @inline(__always)
    private func transport(_ token: UInt64) -> SocketTransport? {
        let slot = Self.slot(of: token)
        return generations[slot] == UInt32(token >> 32) ? slots[slot] : nil
    }

    /// Ends the sockets that have timed out. Visits them only when a deadline may have passed.
    package func checkDeadlines(now: Int64) {
        guard now >= earliestDeadline else { return }
        earliestDeadline = .max
        for slot in slots.indices {
            guard let transport = slots[slot] else { continue }
            if now >= transport.deadline { transport.timeOut(now: now) }
            schedule(transport.deadline)
        }
    }

    package func closeAll() {
        for transport in slots {
            transport?.close()
            transport?.abort()
        }
    }

    // MARK: Sockets

    /// Takes over an accepted, non-blocking socket.
    /// - Parameter requestTimeout: milliseconds for a WebSocket client's HTTP request.
    package func adopt(_ accepted: Accepted, now: Int64, requestTimeout: Int64) {
        let slot = freeSlots.popLast() ?? slots.count
        if slot == slots.count {
            slots.append(nil)
            generations.append(0)
        }
        let token = UInt64(generations[slot]) << 32 | UInt64(slot)
        let socket = Socket(descriptor: accepted.descriptor, epoll: epoll, token: token)
        let transport = SocketTransport(socket, table: self, listener: accepted.listener.context)
        slots[slot] = transport
        do throws(TransportError) { try socket.register() } catch {
            lines.log(.error, "Cannot register a connection with epoll.", metadata: ["error": "\(error)"])
            return transport.abort()
        }
        transport.start(
            ConnectionSetup(accepted, requestTimeout: requestTimeout, buffers: buffers), now: now)
    }

    func schedule(_ deadline: Int64) { earliestDeadline = min(earliestDeadline, deadline) }

    /// - Returns: false when the handshake has to wait for the next tick.
    func takeHandshakeStep() -> Bool {
        handshakeStepsLeft -= 1
        return handshakeStepsLeft >= 0
    }

    func remove(token: UInt64) {
        let slot = Self.slot(of: token)
        slots[slot] = nil
        generations[slot] &+= 1
        freeSlots.append(slot)
    }

    private static func slot(of token: UInt64) -> Int { Int(token & 0xFFFF_FFFF) }
}
