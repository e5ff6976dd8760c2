import Access
import Buffers
import Listeners
import NodeConfig

/// Updates the node's ``CertificateAlarms`` each second. It has its own thread, because it blocks on files.
///
/// `@unchecked Sendable`: `thread` belongs to the caller of `start` and `stop`.
final class CertificateMonitor: @unchecked Sendable {
    /// Milliseconds.
    private static let interval = 1000

    private let alarms: CertificateAlarms
    private let listeners: [Listener]
    private let access: AccessControl?
    private let stopSignal = MonotonicSemaphore()
    private var thread: NamedThread?

    init(_ alarms: CertificateAlarms, listeners: [Listener], access: AccessControl?) {
        self.alarms = alarms
        self.listeners = listeners
        self.access = access
    }

    func start() throws(TransportError) {
        thread = try NamedThread("cert-dates", orThrow: TransportError.noThread) { [self] in
            repeat { check() } while !stopSignal.wait(milliseconds: Self.interval)
        }
    }

    func stop() {
        stopSignal.signal()
        thread?.join()
        thread = nil
    }

    private func check() {
        let own = listeners.map { CertificateUser("listener:\($0.context.id)", .loaded($0.validities)) }
        // All copies have one alarm, since listeners usually share a proxy.
        let copies = listeners.compactMap(\.options.publicEndpoint.certificateFile)
        alarms.setUsers(own + copies.map { CertificateUser("proxy", .copy($0)) }, of: .listeners)
        alarms.setUsers(
            (access?.statuses ?? []).compactMap { entry in
                entry.clientCertificateFile.map { CertificateUser(entry.name, .file($0)) }
            }, of: .access)
        alarms.update(now: WallClock.microseconds / 1_000_000)
    }
}
