import Buffers
import CLinux
import Glibc

/// A connected, non-blocking socket and its epoll registration.
struct Socket {
    private var descriptor: Int32
    private let epoll: Int32
    /// Identifies the socket in epoll's events.
    let token: UInt64
    var isReading = true {
        didSet { if isReading != oldValue { updateInterest() } }
    }
    /// The send buffer is full, and epoll reports when it has room.
    var awaitsRoom = false {
        didSet { if awaitsRoom != oldValue { updateInterest() } }
    }

    init(descriptor: Int32, epoll: Int32, token: UInt64) {
        self.descriptor = descriptor
        self.epoll = epoll
        self.token = token
    }

    var isOpen: Bool { descriptor >= 0 }

    func register() throws(TransportError) {
        var registration = epoll_event(events: EPOLLIN.rawValue, data: epoll_data_t(u64: token))
        guard epoll_ctl(epoll, EPOLL_CTL_ADD, descriptor, &registration) == 0 else {
            throw TransportError("epoll_ctl", errno)
        }
    }

    private func updateInterest() {
        guard isOpen else { return }
        let flags = (isReading ? EPOLLIN.rawValue : 0) | (awaitsRoom ? EPOLLOUT.rawValue : 0)
        var registration = epoll_event(events: flags, data: epoll_data_t(u64: token))
        epoll_ctl(epoll, EPOLL_CTL_MOD, descriptor, &registration)
    }

    /// - Returns: the number of bytes read, 0 if none has arrived, nil when the connection has ended.
    @inline(__always)
    func receive(into buffer: MutableBytes, flags: Int32 = 0) -> Int? {
        let count = recv(descriptor, buffer.baseAddress, buffer.count, flags)
        if count > 0 { return count }
        return count < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : nil
    }

    /// The bytes in the kernel's receive buffer.
    var unreadBytes: Int {
        var count: Int32 = 0
        return isOpen && ioctl(descriptor, UInt(FIONREAD), &count) == 0 ? Int(count) : 0
    }

    /// Appends everything that the kernel has received, which its receive buffer bounds.
    func receiveRest(into buffer: OutputBuffer) {
        let count = unreadBytes
        guard count > 0 else { return }
        buffer.reserve(count)
        buffer.advance(receive(into: MutableBytes(start: buffer.writePointer, count: count)) ?? 0)
    }

    /// Sends and consumes as much as the kernel takes.
    /// - Returns: false when the connection has ended.
    @inline(__always)
    mutating func send(_ out: OutputBuffer) -> Bool {
        while !out.isEmpty, !awaitsRoom {
            let bytes = out.bytes
            let count = Glibc.send(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
            if count > 0 {
                out.consume(count)
            } else if errno == EAGAIN {
                awaitsRoom = true
            } else if errno != EINTR {
                return false
            }
        }
        return true
    }

    var hasPeerEnded: Bool {
        // `poll` uses the same bit as epoll, and Swift does not import POLLRDHUP.
        var watched = pollfd(fd: descriptor, events: Int16(EPOLLRDHUP.rawValue), revents: 0)
        return poll(&watched, 1, 0) > 0
    }

    var isExhausted: Bool {
        var byte: UInt8 = 0
        return withUnsafeMutableBytes(of: &byte) { receive(into: $0, flags: Int32(MSG_PEEK)) } == nil
    }

    /// Sends a delayed ACK at once. Has no effect on a unix socket.
    func acknowledgeNow() {
        var on: Int32 = 1
        setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_QUICKACK, &on, 4)
    }

    func shutDownWriting() -> Bool { shutdown(descriptor, Int32(SHUT_WR)) == 0 }

    mutating func close() {
        Glibc.close(descriptor)
        descriptor = -1
    }
}
