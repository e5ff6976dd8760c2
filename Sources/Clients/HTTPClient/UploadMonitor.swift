import Buffers
import Glibc

/// Times out large requests in place of libcurl, so that one whose body is still moving over a slow link is not cut off.
///
/// A request has its whole timeout again whenever more of its body has left. libcurl counts a byte as sent once the socket has
/// taken it, and a socket takes megabytes, so the socket's send queue is sampled too. What further buffers hold is not
/// visible, and gets an ``UploadAllowance``. A response never extends the timeout.
/// A request that ends within an eighth of its timeout, or a second, is never sampled. Confined to its loop's thread.
final class UploadMonitor {
    private struct Upload {
        /// Unretained: the transfer removes its entry when it ends or is released.
        let transfer: Unmanaged<HTTPTransfer>
        let bodyBytes: Int
        let startedAt: Int64
        let timeout: Int64
        let interval: Int64
        /// Without the allowance.
        var deadline: Int64
        /// The most bytes that its connector has had in flight.
        var sharedBytes: Int
        var nextSample: Int64
        var progress: UploadProgress
    }

    /// A smaller body takes no time worth watching: 0.3 s at 200 kbit/s.
    static let minBodyBytes = 8 << 10
    private static let maxInterval: Int64 = 1_000_000_000

    /// When ``check(_:_:)`` is due, in monotonic nanoseconds.
    private(set) var deadline = Int64.max
    private var uploads: [ObjectIdentifier: Upload] = [:]

    func add(_ transfer: HTTPTransfer, bodyBytes: Int, timeout: Int64) {
        let now = MonotonicClock.nanoseconds
        let interval = max(1, min(timeout / 8, Self.maxInterval))
        transfer.connector.uploadAllowance.bytesInFlight += bodyBytes
        // On a grid, so that one round samples all requests.
        let upload = Upload(
            transfer: .passUnretained(transfer), bodyBytes: bodyBytes, startedAt: now, timeout: timeout,
            interval: interval, deadline: now + timeout, sharedBytes: bodyBytes,
            nextSample: (now / interval + 2) * interval, progress: UploadProgress(bodyBytes: bodyBytes))
        uploads[ObjectIdentifier(transfer)] = upload
        deadline = min(deadline, upload.nextSample)
    }

    func remove(_ transfer: HTTPTransfer, isAnswered: Bool) {
        guard let upload = uploads.removeValue(forKey: ObjectIdentifier(transfer)) else { return }
        transfer.connector.uploadAllowance.bytesInFlight -= upload.bodyBytes
        guard isAnswered else { return }
        transfer.connector.uploadAllowance.noteAnswer(
            bodyBytes: upload.bodyBytes, after: MonotonicClock.nanoseconds - upload.startedAt)
    }

    /// Samples the requests that are due, and ends those whose time is up.
    /// - Returns: whether a transfer finished.
    func check(_ now: Int64, _ watched: WatchedSockets) -> Bool {
        guard deadline <= now else { return false }
        deadline = .max
        var sockets: [SocketKey: Int32]?
        var expired: [(transfer: HTTPTransfer, bodyBytes: Int, allowed: Int64)] = []
        for (key, var upload) in uploads {
            let transfer = upload.transfer.takeUnretainedValue()
            if upload.nextSample <= now {
                sockets = sockets ?? Self.socketsByPort(watched)
                let queued = transfer.socketKey.flatMap { sockets?[$0] }.map(Self.queuedBytes) ?? 0
                if upload.progress.hasMoved(written: transfer.writtenBytes, queued: queued) {
                    upload.deadline = now + upload.timeout
                }
                upload.sharedBytes = max(upload.sharedBytes, transfer.connector.uploadAllowance.bytesInFlight)
                upload.nextSample = (now / upload.interval + 1) * upload.interval
                uploads[key] = upload
            }
            let allowed = upload.deadline <= now ? Self.allowance(of: upload, transfer) : 0
            if upload.deadline + allowed <= now {
                expired.append((transfer, upload.bodyBytes, allowed))
            } else {
                deadline = min(deadline, upload.deadline + allowed, upload.nextSample)
            }
        }
        // A completion may start requests, so none is called while the table is read.
        for (transfer, bodyBytes, allowed) in expired {
            if allowed > 0 { transfer.connector.uploadAllowance.noteTimeout(bodyBytes: bodyBytes, allowed: allowed) }
            transfer.timeOut()
        }
        return !expired.isEmpty
    }

    /// None unless its body may be on the way.
    private static func allowance(of upload: Upload, _ transfer: HTTPTransfer) -> Int64 {
        guard transfer.writtenBytes > 0, transfer.status == nil else { return 0 }
        return transfer.connector.uploadAllowance.time(timeout: upload.timeout, sharedBytes: upload.sharedBytes)
    }

    /// libcurl does not tell the socket of a running request, but it tells its local port.
    struct SocketKey: Hashable {
        let pool: UInt32
        let localPort: Int
    }

    private static func socketsByPort(_ watched: WatchedSockets) -> [SocketKey: Int32] {
        var sockets: [SocketKey: Int32] = [:]
        for (socket, pool) in watched.all {
            // The port has the same place in an IPv4 address.
            var address = sockaddr_in6()
            var length = socklen_t(MemoryLayout<sockaddr_in6>.size)
            let status = withUnsafeMutablePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(socket, $0, &length) }
            }
            guard status == 0 else { continue }
            sockets[SocketKey(pool: pool, localPort: Int(UInt16(bigEndian: address.sin6_port)))] = socket
        }
        return sockets
    }

    /// The bytes that the peer's host has not acknowledged yet. A socket that has failed has none.
    private static func queuedBytes(of socket: Int32) -> Int {
        var count: Int32 = 0
        return ioctl(socket, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : 0
    }
}
