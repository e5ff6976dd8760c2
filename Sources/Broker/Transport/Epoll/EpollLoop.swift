import Buffers
import CLinux
import Glibc
import Logging
import Synchronization

/// A shard's thread over epoll: waits, reads what came, takes the mail, ends the tick.
///
/// One `recv` per readable connection and round, into a buffer that all connections of the shard share; level-triggered,
/// so a connection with more to say comes up again behind the others. No timer object, no closure, no lock per message.
///
/// While the thread sleeps, another shard's may run a tick in its place: see ``standIn()``.
///
/// `@unchecked Sendable`: the shard and the connections belong to the thread that holds `tickLock`; `events` and `spareTime` to the one that
/// runs ``run()``.
final class EpollLoop: @unchecked Sendable {
    private static let batch = 512
    private static let readSize = 64 * 1024
    private static let timerInterval: Int64 = 500
    /// Milliseconds for which messages for rules, and rows for sinks, may gather under load.
    private static let linger: Int64 = 4
    /// A tick in place of the loop's thread that takes so many nanoseconds has kept the other shard's clients waiting: there is none for a
    /// hundred times as long as it took.
    private static let longStandIn: Int64 = 1_000_000
    /// What the event descriptor's events carry in place of a slot.
    private static let wakeMark = UInt64.max

    let shard: Shard
    private let epoll: Int32
    private let event: Int32
    private var events: UnsafeMutablePointer<epoll_event>
    private let readBuffer: UnsafeMutableRawPointer
    private var slots: [EpollTransport?] = []
    private var generations: [UInt32] = []
    private var freeSlots: [Int] = []
    /// Connections whose PROXY header has not come, among others that it has come for meanwhile.
    private var awaitingHeader: [EpollTransport] = []
    private let stopping = Atomic<Bool>(false)
    private let wakePending = Atomic<Bool>(false)
    /// The thread will look at `wakePending` before it sleeps: to wake it takes no system call.
    private let isAwake = Atomic<Bool>(true)
    /// Held for a whole tick. Only the loop's own thread waits for it, and holds no other lock then.
    private let tickLock = Monitor()
    /// Monotonic milliseconds at which the thread wakes by itself; nil before its first tick and after its last.
    private var sleepsUntil: Int64?
    /// Monotonic nanoseconds before which nobody stands in.
    private var nextStandIn: Int64 = 0
    private var nextTimer: Int64 = 0
    private var spareTime = SpareTime(now: MonotonicClock.nanoseconds)

    init(shard: Shard) throws(TransportError) {
        self.shard = shard
        epoll = epoll_create1(Int32(EPOLL_CLOEXEC))
        guard epoll >= 0 else { throw TransportError("epoll_create1", errno) }
        event = eventfd(0, Int32(EFD_CLOEXEC | EFD_NONBLOCK))
        guard event >= 0 else {
            let error = errno
            Glibc.close(epoll)
            throw TransportError("eventfd", error)
        }
        events = .allocate(capacity: Self.batch)
        readBuffer = .allocate(byteCount: Self.readSize + 64, alignment: 64)
        // Edge-triggered: each write is an event, so that the descriptor need never be read.
        var registration = epoll_event(
            events: EPOLLIN.rawValue | EPOLLET.rawValue, data: epoll_data_t(u64: Self.wakeMark))
        epoll_ctl(epoll, EPOLL_CTL_ADD, event, &registration)
        shard.wake = { [unowned self] in self.wake() }
        shard.standIn = { [unowned self] in self.standIn() }
        shard.rules.linger = Self.linger
    }

    deinit {
        events.deallocate()
        readBuffer.deallocate()
        Glibc.close(event)
        Glibc.close(epoll)
    }

    /// From any thread.
    func wake() {
        guard !wakePending.exchange(true, ordering: .sequentiallyConsistent),
            !isAwake.load(ordering: .sequentiallyConsistent)
        else { return }
        var one: UInt64 = 1
        _ = Glibc.write(event, &one, 8)
    }

    func stop() {
        stopping.store(true, ordering: .releasing)
        wake()
    }

    /// Runs until ``stop()``; on a thread of its own.
    func run() {
        nextTimer = shard.now + Self.timerInterval
        var count: Int32 = 0
        while let wait = tickLock.withLock({ tick(events: Int(max(0, count))) }) {
            isAwake.store(false, ordering: .sequentiallyConsistent)
            let isCalled = wakePending.load(ordering: .sequentiallyConsistent)
            count = epoll_wait(epoll, events, Int32(Self.batch), isCalled ? 0 : wait)
            isAwake.store(true, ordering: .relaxed)
        }
    }

    /// - Returns: milliseconds for which the thread may sleep; nil when it is to end.
    private func tick(events count: Int) -> Int32? {
        shard.readClock()
        spareTime.endSleep(now: shard.rules.context.uptimeNanoseconds)
        shard.hasSpareTime = spareTime.isLeft
        // The mail first: what it brings was sent before anything that its sender's clients then said.
        if wakePending.exchange(false, ordering: .sequentiallyConsistent) { shard.drainMailbox() }
        handle(count)
        if shard.now >= nextTimer {
            shard.timerTick()
            endLateHeaders()
            nextTimer = shard.now + Self.timerInterval
        }
        shard.endTick()
        shard.hasSpareTime = false
        spareTime.endWork(now: MonotonicClock.nanoseconds)
        guard !stopping.load(ordering: .acquiring) else {
            sleepsUntil = nil
            for transport in slots { transport?.close() }
            return nil
        }
        let due = min(nextTimer, shard.rules.due)
        sleepsUntil = due
        return Int32(max(0, due - shard.now))
    }

    /// Runs a tick for the shard's mail on the calling thread, which is another shard's: that costs less than to wake this one. [ADR-0020]
    /// - Returns: false, having done nothing, unless the loop's own thread sleeps.
    private func standIn() -> Bool {
        guard !isAwake.load(ordering: .relaxed) else { return false }
        let hasRun = tickLock.withLockIfAvailable { () -> Bool in
            let began = MonotonicClock.nanoseconds
            guard let sleepsUntil, began >= nextStandIn else { return false }
            shard.readClock()
            shard.drainMailbox()
            shard.endTick()
            if shard.rules.due < sleepsUntil { wake() }
            let took = MonotonicClock.nanoseconds - began
            if took >= Self.longStandIn { nextStandIn = began + 100 * took }
            return true
        }
        return hasRun ?? false
    }

    private func handle(_ count: Int) {
        for position in 0..<count {
            let event = events[position]
            guard event.data.u64 != Self.wakeMark else { continue }
            let slot = Int(event.data.u64 & 0xFFFF_FFFF)
            guard generations[slot] == UInt32(event.data.u64 >> 32), let transport = slots[slot] else { continue }
            handle(event.events, of: transport)
        }
    }

    @inline(__always)
    private func handle(_ flags: UInt32, of transport: EpollTransport) {
        if flags & EPOLLOUT.rawValue != 0 { transport.becameWritable() }
        if flags & EPOLLIN.rawValue != 0 {
            read(transport)
        } else if flags & (EPOLLHUP.rawValue | EPOLLERR.rawValue) != 0 {
            transport.peerGone()
        }
    }

    @inline(__always)
    private func read(_ transport: EpollTransport) {
        guard transport.stage == .open else { return readFirst(transport) }
        guard let connection = transport.connection, transport.descriptor >= 0 else { return }
        let count = recv(transport.descriptor, readBuffer, Self.readSize, 0)
        if count > 0 {
            connection.receive(Bytes(start: readBuffer, count: count))
        } else if count == 0 || errno != EAGAIN && errno != EINTR {
            transport.peerGone()
        }
    }

    // MARK: The first bytes

    /// Reads what a connection begins with: a PROXY header, or bytes that should be none.
    @inline(never)
    private func readFirst(_ transport: EpollTransport) {
        guard transport.descriptor >= 0 else { return }
        let count = recv(transport.descriptor, readBuffer, Self.readSize, 0)
        guard count > 0 else {
            if count == 0 || errno != EAGAIN && errno != EINTR { transport.peerGone() }
            return
        }
        let bytes = Bytes(start: readBuffer, count: count)
        if let wait = transport.header { return readHeader(bytes, wait, transport) }
        transport.stage = .open
        guard let connection = transport.connection else { return }
        guard !ProxyHeaderParser.looksLikeHeader(bytes) else {
            transport.listener.sayUnexpectedHeader(from: connection.endpoints.peerHost)
            connection.transportClosed("protocol_error")
            return
        }
        connection.receive(bytes)
    }

    private func readHeader(_ bytes: Bytes, _ wait: EpollTransport.HeaderWait, _ transport: EpollTransport) {
        var taken = 0
        switch wait.parser.feed(bytes, taken: &taken) {
        case .needsMore: return
        case .failed(let error):
            transport.listener.sayBadHeader(error, from: wait.endpoints.peerHost)
            transport.close()
            return
        case .header(let header):
            wait.endpoints.replace(by: header)
            open(transport, wait.endpoints)
        case .absent:
            open(transport, wait.endpoints)
            wait.parser.held.withUnsafeBytes { transport.connection?.receive($0) }
        }
        if taken < bytes.count { transport.connection?.receive(Bytes(rebasing: bytes[taken...])) }
    }

    /// The client is known: from here on its bytes are read, unless its address has too many connections.
    private func open(_ transport: EpollTransport, _ endpoints: Endpoints) {
        do throws(AddressIsFull) {
            transport.place = try transport.listener.takePlace(for: endpoints.peerHost)
        } catch { return transport.close() }
        transport.header = nil
        transport.stage = .open
        transport.connection = Connection(
            shard: shard, transport: transport, endpoints: endpoints, listener: transport.listener)
    }

    private func endLateHeaders() {
        guard !awaitingHeader.isEmpty else { return }
        awaitingHeader.removeAll { transport in
            guard let wait = transport.header, transport.descriptor >= 0 else { return true }
            guard shard.now >= wait.deadline else { return false }
            transport.listener.sayNoHeader(from: wait.endpoints.peerHost)
            transport.close()
            return true
        }
    }

    // MARK: Connections

    /// Takes over an accepted, non-blocking socket. In a tick of the shard.
    func adopt(_ accepted: Accepted, listener: ListenerContext) {
        let descriptor = accepted.descriptor
        let slot = freeSlots.popLast() ?? slots.count
        if slot == slots.count {
            slots.append(nil)
            generations.append(0)
        }
        let transport = EpollTransport(descriptor: descriptor, slot: slot, loop: self, listener: listener)
        let mark = UInt64(generations[slot]) << 32 | UInt64(slot)
        transport.mark = mark
        var registration = epoll_event(events: EPOLLIN.rawValue, data: epoll_data_t(u64: mark))
        guard epoll_ctl(epoll, EPOLL_CTL_ADD, descriptor, &registration) == 0 else {
            shard.lines.log(
                .error, "A connection could not be watched.",
                metadata: ["error": "\(TransportError("epoll_ctl", errno))"])
            Glibc.close(descriptor)
            freeSlots.append(slot)
            listener.release()
            return
        }
        slots[slot] = transport
        switch accepted.opening {
        case .client:
            open(transport, accepted.endpoints)
            transport.stage = .first
        case .header(let isRequired):
            transport.header = EpollTransport.HeaderWait(
                endpoints: accepted.endpoints, isRequired: isRequired, deadline: shard.now + listener.proxyTimeout)
            awaitingHeader.append(transport)
        }
    }

    func setInterest(_ transport: EpollTransport, _ flags: UInt32) {
        var registration = epoll_event(events: flags, data: epoll_data_t(u64: transport.mark))
        epoll_ctl(epoll, EPOLL_CTL_MOD, transport.descriptor, &registration)
    }

    func release(_ transport: EpollTransport) {
        slots[transport.slot] = nil
        generations[transport.slot] &+= 1
        freeSlots.append(transport.slot)
    }
}
