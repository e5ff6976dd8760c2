import Buffers
import Glibc
import Logging
import Synchronization

/// Sees that the files of the TLS listeners have changed, and has them read again. A thread of its own.
///
/// `@unchecked Sendable`: what it watches is under its lock; the thread is the node's to start and stop.
///
/// Looks each second instead of being told: certificates change behind symbolic links and mounts as often as in place.
final class CertificateWatcher: @unchecked Sendable {
    private struct Watched {
        let listener: NIOListener
        let tls: TLSContexts
        var state: [FileState]
    }

    /// What tells one version of a file from the next.
    private struct FileState: Equatable {
        var inode: UInt64 = 0
        var size = 0
        var seconds = 0
        var nanoseconds = 0

        init(_ path: String) {
            var status = stat()
            guard stat(path, &status) == 0 else { return }
            inode = UInt64(status.st_ino)
            size = Int(status.st_size)
            seconds = status.st_mtim.tv_sec
            nanoseconds = status.st_mtim.tv_nsec
        }
    }

    private static let interval = 1000
    private static let looksADay = 86_400
    private let watched: Guarded<[Watched]>
    private let logger: Logger
    private let stopSignal = DoneSignal()
    private let stopping = Atomic<Bool>(false)
    private var thread: NamedThread?

    init(_ listeners: [NIOListener], logger: Logger) {
        watched = Guarded(
            listeners.compactMap { listener in
                listener.tls.map { Watched(listener: listener, tls: $0, state: $0.files.map(FileState.init)) }
            })
        self.logger = logger
    }

    /// Does nothing without a TLS listener.
    func start() throws(TransportError) {
        let listeners = watched.withLock { $0 }
        guard !listeners.isEmpty else { return }
        listeners.forEach(warnOfExpired)
        thread = try NamedThread("certificates", orThrow: TransportError.noThread) { [self] in
            var looks = 0
            while !stopping.load(ordering: .acquiring) {
                guard !stopSignal.wait(milliseconds: Self.interval) else { continue }
                look(force: false)
                looks += 1
                if looks % Self.looksADay == 0 { watched.withLock { $0 }.forEach(warnOfExpired) }
            }
        }
    }

    func stop() {
        stopping.store(true, ordering: .releasing)
        stopSignal.signal()
        thread?.join()
        thread = nil
    }

    /// Reads the files again that have changed, or all. What can't be used leaves the certificates before in force.
    /// - Returns: what went wrong, a sentence for each listener.
    @discardableResult
    func look(force: Bool) -> [String] {
        watched.withLock { watched in
            watched.indices.compactMap { position in
                let state = watched[position].tls.files.map(FileState.init)
                guard force || state != watched[position].state else { return nil }
                watched[position].state = state
                return reload(watched[position])
            }
        }
    }

    private func reload(_ watched: Watched) -> String? {
        let id = watched.listener.context.id
        do {
            try watched.tls.reload()
            logger.notice(
                "Certificates were read again; they count from the next connection on.",
                metadata: ["listener.id": "\(id)"])
            warnOfExpired(watched)
            return nil
        } catch {
            logger.error(
                "Certificates could not be read again; the previous ones stay active.",
                metadata: ["listener.id": "\(id)", "error": "\(error)"])
            return "listener \(id): \(error)"
        }
    }

    private func warnOfExpired(_ watched: Watched) {
        for file in watched.tls.expired(now: Int64(time(nil))) {
            logger.warning(
                "A certificate has expired: clients that look at it do not connect.",
                metadata: ["listener.id": "\(watched.listener.context.id)", "file": "\(file)"])
        }
    }
}
