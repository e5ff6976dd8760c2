import Mesh
import NIOCore

/// One end of a simulated connection. It stands for TLS too: the server's certificate arrives once its process has accepted.
///
/// The kernel's half (``transmit(budget:)``) runs when the network advances. It reaches the delegate only through tasks of the process's loop.
final class SimulatedSocket: MeshSocket {
    private enum Packet {
        case connect
        case accept
        case certificate([UInt8])
        case data(ByteBuffer)
        case finish
    }

    private enum State {
        case connecting
        case open
        /// The kernel has ended the connection, and the process has not closed the socket.
        case broken
        case closed
    }

    /// Bytes in the kernel, for each direction.
    private static let bufferSize = 128 * 1024
    /// Bytes that are sent without an acknowledgement.
    private static let congestionWindow = 16 * 1024
    /// Milliseconds for which the kernel retransmits for a closed socket.
    private static let orphanTimeout: Int64 = 60_000

    let remote: SimulatedHost
    var delegate: (any MeshSocketDelegate)?
    private let remotePort: Int
    private let process: SimulatedSockets
    private let network: SimulatedTCP
    private var peer: SimulatedSocket?
    private var state = State.connecting
    private var closedAt = Int64.max

    private var outbound = CircularBuffer<(due: Int64, packet: Packet)>()
    private var outboundBytes = 0
    private var unacknowledgedBytes = 0
    private var isTransmitting = false
    private var hasFullBuffer = false
    private var flushWaiters: [() -> Void] = []

    private var inbound: [ByteBuffer] = []
    private var inboundBytes = 0
    /// Reported after the inbound data.
    private var end: String?
    private var isReadScheduled = false

    init(process: SimulatedSockets, remote: SimulatedHost, port: Int) {
        self.process = process
        self.remote = remote
        remotePort = port
        network = process.network
    }

    // MARK: The process

    var remoteAddress: MeshAddress? { MeshAddress(host: remote.name, port: remotePort) }
    var isWritable: Bool { state == .open && !hasFullBuffer }

    func connect(timeout: TimeAmount) {
        send(.connect)
        process.tasks.schedule(in: timeout) { [weak self] in
            if self?.state == .connecting { self?.failToConnect("the connection timed out", isRefused: false) }
        }
    }

    func write(_ buffer: ByteBuffer) {
        guard state == .open, buffer.readableBytes > 0 else { return }
        outboundBytes += buffer.readableBytes
        if outboundBytes > Self.bufferSize { hasFullBuffer = true }
        send(.data(buffer))
    }

    func whenFlushed(_ body: @escaping () -> Void) {
        if state == .open, hasFullBuffer { flushWaiters.append(body) } else { body() }
    }

    func resumeReading() {
        guard !isReadScheduled else { return }
        isReadScheduled = true
        process.tasks.enqueue { [self] in read() }
    }

    func close() {
        guard state != .closed else { return }
        if state == .open {
            discardUnflushed()
            send(.finish)
        } else {
            outbound.removeAll()
        }
        release()
    }

    /// The host has lost power: nothing more is sent.
    func vanish() {
        outbound.removeAll()
        release()
    }

    private func release() {
        state = .closed
        closedAt = network.now
        delegate = nil
        inbound = []
        inboundBytes = 0
        flushWaiters = []
        process.forget(self)
        if !isTransmitting { peer = nil }
    }

    private func discardUnflushed() {
        while outboundBytes > Self.bufferSize, case (let due, .data(var buffer))? = outbound.popLast() {
            let excess = min(buffer.readableBytes, outboundBytes - Self.bufferSize)
            outboundBytes -= excess
            buffer.moveWriterIndex(to: buffer.writerIndex - excess)
            if buffer.readableBytes > 0 { outbound.append((due, .data(buffer))) }
        }
    }

    private func failToConnect(_ reason: String, isRefused: Bool) {
        let delegate = delegate
        close()
        delegate?.connectFailed(reason, isRefused: isRefused)
    }

    private func read() {
        isReadScheduled = false
        guard let delegate, delegate.mayRead else { return }
        if !inbound.isEmpty {
            inboundBytes = 0
            for var buffer in exchange(&inbound, with: []) where state != .closed { delegate.received(&buffer) }
            if state != .closed { delegate.readComplete() }
        }
        // A callback may have been suspended while more arrived; another read is scheduled then.
        if let end, inbound.isEmpty, state != .closed { delegate.disconnected(end, isError: false) }
    }

    // MARK: The kernel

    private func send(_ packet: Packet) {
        outbound.append((network.drawArrivalTime(), packet))
        guard !isTransmitting else { return }
        isTransmitting = true
        network.startTransmitting(self)
    }

    /// Delivers the packets that are due, in order, with at most that many bytes.
    /// - Returns: whether packets remain.
    func transmit(budget: Int) -> Bool {
        if network.now - Self.orphanTimeout > closedAt { outbound.removeAll() }
        if process.host.reaches(remote) { deliver(budget: budget, isAcknowledged: remote.reaches(process.host)) }
        if hasFullBuffer, outboundBytes <= Self.bufferSize / 2, state == .open {
            hasFullBuffer = false
            process.tasks.enqueue { [self] in
                for waiter in exchange(&flushWaiters, with: []) { waiter() }
                delegate?.writabilityChanged()
            }
        }
        isTransmitting = !outbound.isEmpty
        if !isTransmitting, state == .closed { peer = nil }
        return isTransmitting
    }

    private func deliver(budget: Int, isAcknowledged: Bool) {
        if isAcknowledged { unacknowledgedBytes = 0 }
        var budget = isAcknowledged ? budget : min(budget, Self.congestionWindow - unacknowledgedBytes)
        while let (due, packet) = outbound.first, due <= network.now {
            if case .connect = packet {
                guard isAcknowledged, !remote.isInboundClosed else { return }
                outbound.removeFirst()
                return reachListener()
            }
            guard let peer, peer.state != .closed, peer.state != .broken else {
                // The reset follows the data that the peer sent before it closed.
                if isAcknowledged, state == .closed || peer?.isTransmitting != true { reset() }
                return
            }
            guard case .data(var buffer) = packet else {
                outbound.removeFirst()
                peer.receive(packet)
                continue
            }
            let count = min(buffer.readableBytes, budget, Self.bufferSize - peer.inboundBytes)
            guard count > 0, let part = buffer.readSlice(length: count) else { return }
            outbound.removeFirst()
            if buffer.readableBytes > 0 { outbound.prepend((due, .data(buffer))) }
            outboundBytes -= count
            budget -= count
            if !isAcknowledged { unacknowledgedBytes += count }
            peer.receive(.data(part))
        }
    }

    private func reachListener() {
        guard let server = remote.process, let accept = server.acceptor(onPort: remotePort) else {
            state = .broken
            return process.tasks.enqueue { [self] in failToConnect("connection refused", isRefused: true) }
        }
        let socket = server.makeSocket(to: process.host, port: SimulatedSockets.ephemeralPort)
        socket.state = .open
        socket.peer = self
        peer = socket
        socket.send(.accept)
        server.tasks.enqueue { socket.beAccepted(by: accept) }
    }

    private func beAccepted(by accept: SimulatedSockets.Acceptor) {
        guard state != .closed else { return }
        if state == .open { send(.certificate(process.fingerprint)) }
        let delegate = accept(process.fingerprint)
        self.delegate = delegate
        delegate.connected(self)
    }

    private func receive(_ packet: Packet) {
        switch packet {
        case .connect: preconditionFailure("A listener takes this packet.")
        case .accept:
            state = .open
            process.tasks.enqueue { [self] in delegate?.connected(self) }
        case .certificate(let fingerprint):
            process.tasks.enqueue { [self] in delegate?.secured(fingerprint: fingerprint) }
        case .data(let buffer):
            inbound.append(buffer)
            inboundBytes += buffer.readableBytes
            resumeReading()
        case .finish:
            end = "the peer closed the connection"
            resumeReading()
        }
    }

    /// Ends the connection at this end. The data that has arrived can still be read.
    func reset() {
        outbound.removeAll()
        outboundBytes = 0
        switch state {
        case .closed, .broken: break
        case .connecting:
            state = .broken
            process.tasks.enqueue { [self] in failToConnect("connection reset by peer", isRefused: false) }
        case .open:
            state = .broken
            end = "connection reset by peer"
            resumeReading()
        }
    }
}
