import Buffers
import CLinux
import Glibc

/// A connection's socket in an ``EpollLoop``.
final class EpollTransport: Transport {
    enum Stage { case first, open }

    /// What is known while a PROXY header is on its way.
    final class HeaderWait {
        var parser: ProxyHeaderParser
        var endpoints: Endpoints
        /// Monotonic milliseconds.
        let deadline: Int64

        init(endpoints: Endpoints, isRequired: Bool, deadline: Int64) {
            parser = ProxyHeaderParser(isRequired: isRequired)
            self.endpoints = endpoints
            self.deadline = deadline
        }
    }

    private(set) var descriptor: Int32
    let slot: Int
    var mark: UInt64 = 0
    /// The owner; closes all of its transports before it goes.
    private unowned(unsafe) let loop: EpollLoop
    let listener: ListenerContext
    /// Held until the transport closes; nil while a PROXY header is awaited.
    var connection: Connection?
    var place: AddressPlace?
    var stage = Stage.first
    var header: HeaderWait?
    private var isReading = true
    private var awaitsRoom = false

    init(descriptor: Int32, slot: Int, loop: EpollLoop, listener: ListenerContext) {
        self.listener = listener
        self.descriptor = descriptor
        self.slot = slot
        self.loop = loop
    }

    override func write(_ out: OutputBuffer) -> Bool {
        guard descriptor >= 0 else { return false }
        if awaitsRoom { return true }
        while !out.isEmpty {
            let bytes = out.bytes
            let count = send(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
            if count > 0 {
                out.consume(count)
            } else if errno == EAGAIN {
                awaitsRoom = true
                updateInterest()
                return true
            } else if errno != EINTR {
                return false
            }
        }
        return true
    }

    func becameWritable() {
        guard awaitsRoom else { return }
        awaitsRoom = false
        updateInterest()
        connection?.transportWritable()
    }

    override func hasPeerEnded() -> Bool {
        // `poll` has the same bits as epoll, and Swift no name for this one.
        var watched = pollfd(fd: descriptor, events: Int16(EPOLLRDHUP.rawValue), revents: 0)
        return poll(&watched, 1, 0) > 0
    }

    override func isExhausted() -> Bool {
        var byte: UInt8 = 0
        let count = recv(descriptor, &byte, 1, Int32(MSG_PEEK))
        return count == 0 || count < 0 && errno != EAGAIN && errno != EINTR
    }

    override func readRest(into buffer: OutputBuffer) {
        var waiting: Int32 = 0
        guard descriptor >= 0, ioctl(descriptor, UInt(FIONREAD), &waiting) == 0, waiting > 0 else { return }
        buffer.reserve(Int(waiting))
        buffer.advance(max(0, recv(descriptor, buffer.writePointer, Int(waiting), 0)))
    }

    override func pauseReading() {
        guard isReading else { return }
        isReading = false
        updateInterest()
    }

    override func resumeReading() {
        guard !isReading else { return }
        isReading = true
        updateInterest()
    }

    override func endWriting() -> Bool {
        guard descriptor >= 0, shutdown(descriptor, Int32(SHUT_WR)) == 0 else { return false }
        resumeReading()
        return true
    }

    private func updateInterest() {
        guard descriptor >= 0 else { return }
        loop.setInterest(self, (isReading ? EPOLLIN.rawValue : 0) | (awaitsRoom ? EPOLLOUT.rawValue : 0))
    }

    func peerGone() {
        if let connection { connection.peerEnded("tcp_closed") } else { close() }
    }

    override func close() {
        guard descriptor >= 0 else { return }
        Glibc.close(descriptor)
        descriptor = -1
        header = nil
        place = nil
        listener.release()
        loop.release(self)
        connection = nil
    }
}
