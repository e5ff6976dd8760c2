import Buffers
import Consensus
import NIOCore

/// Cuts an accepted stream into Raft messages. It buffers at most one, and closes the stream on bytes that are not a message.
///
/// Confined to the mesh's loop.
final class RaftStreamReader: ConnectionUser {
    /// Bytes that are allocated for a message before they have arrived.
    private static let maxReservation = 16 << 20

    private let stream: LinkActivity.Stream
    private unowned let core: MeshCore
    private unowned let connection: MeshConnection
    private let deliver: ([UInt8]) -> Void
    /// The start of a message whose header is incomplete.
    private var partial = ByteBuffer()
    /// Of the current message, once its header is complete. Its bytes then go straight to `message`.
    private var length: Int?
    private var message: [UInt8] = []

    init(
        _ stream: LinkActivity.Stream, core: MeshCore, connection: MeshConnection, deliver: @escaping ([UInt8]) -> Void
    ) {
        self.stream = stream
        self.core = core
        self.connection = connection
        self.deliver = deliver
    }

    func received(_ buffer: inout ByteBuffer) {
        core.activity.noteHeard(stream)
        guard partial.readableBytes > 0 else { return consume(&buffer) }
        var joined = exchange(&partial, with: ByteBuffer())
        joined.writeBuffer(&buffer)
        consume(&joined)
    }

    private func consume(_ bytes: inout ByteBuffer) {
        while bytes.readableBytes > 0, let length = measure(bytes) {
            let count = min(length - message.count, bytes.readableBytes)
            message.reserveCapacity(min(length, Self.maxReservation))
            bytes.withUnsafeReadableBytes { message += Bytes(rebasing: $0[..<count]) }
            bytes.moveReaderIndex(forwardBy: count)
            guard message.count == length else { return }
            self.length = nil
            deliver(exchange(&message, with: []))
        }
        guard bytes.readableBytes > 0, connection.isOpen else { return }
        // The copy releases the bytes that were consumed.
        partial = bytes.readerIndex == 0 ? bytes : ByteBuffer(buffer: bytes)
    }

    /// - Returns: the length of the first message; nil if its header is incomplete, or the stream has been closed.
    private func measure(_ bytes: ByteBuffer) -> Int? {
        if let length { return length }
        let limit = RaftMessage.maxBytes
        switch bytes.withUnsafeReadableBytes({ RaftMessage.length(of: $0) }) {
        case .incomplete where bytes.readableBytes <= limit: break
        case .bytes(let count) where count <= limit: length = count
        case .incomplete, .bytes: reject("a Raft message exceeds the limit of \(limit) bytes")
        case .invalid: reject("a Raft message is malformed")
        }
        return length
    }

    private func reject(_ reason: String) {
        core.complain(.malformed, reason, from: connection.remoteAddress)
        connection.close(reason)
    }

    var mayRead: Bool { true }
    func readComplete() {}
    func writabilityChanged() {}
    func closed(_ reason: String) {}
}
