import Buffers
package import Logging
import Synchronization
import TLS

/// Reloads the files of the TLS listeners when they change, on its own thread.
///
/// `@unchecked Sendable`: what it watches is under its lock; the thread is the node's to start and stop.
///
/// Polls once a second instead of using inotify: certificates change behind symbolic links and mounts as often as in place.
package final class CertificateWatcher: @unchecked Sendable {
    private struct Watched {
        let listener: Listener
        let tls: TLSCertificates
        var state: [FileVersion]
    }

    private static let interval: Int64 = 1000
    private let watched: Mutex<[Watched]>
    private let logger: Logger
    /// Guards `isStopping`.
    private let monitor = Monitor()
    private var isStopping = false
    private var thread: NamedThread?

    package init(_ listeners: [Listener], logger: Logger) {
        watched = Mutex(
            listeners.compactMap { listener in
                listener.certificates.map {
                    Watched(listener: listener, tls: $0, state: $0.files.map(FileVersion.init))
                }
            })
        self.logger = logger
    }

    /// Does nothing without a TLS listener.
    package func start() throws(TransportError) {
        guard !watched.withLock({ $0.isEmpty }) else { return }
        thread = try NamedThread("certificates", orThrow: TransportError.noThread) { [self] in
            while waitForNextCheck() { check(force: false) }
        }
    }

    /// - Returns: false when the watcher is stopped.
    private func waitForNextCheck() -> Bool {
        monitor.withLock {
            if !isStopping { monitor.wait(milliseconds: Self.interval) }
            return !isStopping
        }
    }

    package func stop() {
        monitor.withLock {
            isStopping = true
            monitor.wakeAll()
        }
        thread?.join()
        thread = nil
    }

    /// Reads the files again that have changed, or all. After an error the previous certificates stay active.
    /// - Returns: what went wrong, a sentence for each listener.
    @discardableResult
    package func check(force: Bool) -> [String] {
        watched.withLock { watched in
            watched.indices.compactMap { position in
                let state = watched[position].tls.files.map(FileVersion.init)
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
                "Certificates were reloaded; they apply to new connections.",
                metadata: ["listener.id": "\(id)"])
            return nil
        } catch {
            logger.error(
                "Cannot reload certificates; the previous ones stay active.",
                metadata: ["listener.id": "\(id)", "error": "\(error)"])
            return "listener \(id): \(error)"
        }
    }
}
