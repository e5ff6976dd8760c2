import Broker
import ConfigSchema
package import Control
import Glibc
import HummingbirdCore
package import Logging
package import NodeConfig
import Synchronization
import TLSChannel

/// A node's HTTP listeners: the admin socket, the REST API, and the addresses for probes and Prometheus.
///
/// Each has its own workers, so that load on the API delays neither `sluice ctl` nor a load balancer's probe.
package final class ManagementServer: Sendable {
    /// Each has one request at a time, so a burst within this bound is queued. Most open files are for MQTT clients.
    private static let maxAPIConnections = min(2048, max(256, (HostStatus.current.maxFiles ?? 0) / 4))

    private let plane: ControlPlane
    private let configuration: BrokerConfiguration
    private let logger: Logger
    private let socket = Mutex<HTTPListener?>(nil)
    private let listeners = Mutex<[HTTPListener]>([])

    package init(_ plane: ControlPlane, _ configuration: BrokerConfiguration, logger: Logger) {
        self.plane = plane
        self.configuration = configuration
        self.logger = logger
    }

    private var socketPath: String { AdminSocket.path(dataDirectory: configuration.node.dataDirectory) }

    /// Where the REST API is served.
    package var urls: [String] {
        [configuration.api.http.map { "http://\($0)" }, configuration.api.https.map { "https://\($0.bind)" }].compactMap
        { $0 }
    }

    /// Where a browser on this host finds the dashboard. A unix socket has no such URL.
    package var dashboardURLs: [String] {
        [("http", configuration.api.http), ("https", configuration.api.https?.bind)].compactMap { scheme, address in
            guard var address, address.path == nil else { return nil }
            if address.isEverywhere {
                address.host =
                    address.host == ConfigSchema.BindAddress.everywhere || !address.isIPv6 ? "127.0.0.1" : "::1"
            }
            return "\(scheme)://\(address)/"
        }
    }

    package func startSocket() throws(ControlError) {
        let listener = apiListener(isLocal: true)
        socket.withLock { $0 = listener }
        do { try AdminSocket.bind(socketPath) { try listener.start(.unixDomainSocket(path: $0)) } } catch {
            throw ControlError(.failed, "cannot create the admin socket \(socketPath): \(channelErrorText(error))")
        }
    }

    /// Opens the configured addresses. After a failure, ``stopListeners()`` closes those that are open.
    package func startListeners() throws(ControlError) {
        try startProbes()
        if let address = configuration.api.http {
            try start(apiListener(isLocal: false), address, key: "dashboard.listeners.http.bind")
        }
        guard let https = configuration.api.https else { return }
        let listener = apiListener(isLocal: false)
        let loadCertificate: @Sendable () -> [String] = { [alarms = plane.certificateAlarms] in
            do {
                let identity = try listener.useCertificate(https.certificateFile, keyFile: https.keyFile)
                let user = CertificateUser(
                    "dashboard", .loaded(identity.validities), reloadCommand: "sluice ctl access reload")
                alarms.setUsers([user], of: .dashboard)
            } catch {
                return [
                    "dashboard.listeners.https: cannot use certfile and keyfile: \(error)"
                ]
            }
            return []
        }
        if let problem = loadCertificate().first {
            listener.stop()
            throw ControlError(.failed, problem)
        }
        plane.onReload(loadCertificate)
        try start(listener, https.bind, key: "dashboard.listeners.https.bind")
    }

    package func stopListeners() {
        for listener in listeners.withLock({ exchange(&$0, with: []) }) { listener.stop() }
    }

    package func stopSocket() {
        socket.withLock { $0.take() }?.stop()
        unlink(socketPath)
    }

    private func apiListener(isLocal: Bool) -> HTTPListener {
        let router = APIRouter(plane, isLocal: isLocal, prometheusNeedsKey: configuration.prometheusNeedsKey)
        let responder = HTTPResponder(
            workers: WorkerPool(isLocal ? "admin" : "api", threads: isLocal ? 8 : 32, queued: Self.maxAPIConnections),
            maxConnections: Self.maxAPIConnections, keepsAlive: true,
            trustedProxies: isLocal ? [] : configuration.api.trustedProxies,
            admit: router.admit)
        return HTTPListener(responder, idleTimeout: .seconds(75), logger: logger)
    }

    /// Two keys with one address share a listener.
    private func startProbes() throws(ControlError) {
        let (health, metrics) = (configuration.healthListen, configuration.prometheusListen)
        if let health, let metrics,
            health == metrics || health.overlaps(metrics) && health.isEverywhere && metrics.isEverywhere
        {
            return try start(
                probeListener([.health, .metrics]), health.isIPv6 ? health : metrics,
                key: "health.listen and prometheus.listen")
        }
        if let health { try start(probeListener([.health]), health, key: "health.listen") }
        if let metrics { try start(probeListener([.metrics]), metrics, key: "prometheus.listen") }
    }

    private func probeListener(_ kinds: Set<ProbePages.Kind>) -> HTTPListener {
        let responder = HTTPResponder(
            workers: WorkerPool("metrics", threads: 2, queued: 64), maxConnections: 256, keepsAlive: false,
            admit: ProbePages(plane: plane, kinds: kinds).admit)
        return HTTPListener(responder, idleTimeout: .seconds(10), logger: logger)
    }

    private func start(_ listener: HTTPListener, _ address: ConfigSchema.BindAddress, key: String) throws(ControlError)
    {
        listeners.withLock { $0.append(listener) }
        do {
            try listener.start(
                address.path.map { .unixDomainSocket(path: $0) } ?? .hostname(address.host, port: address.port))
        } catch {
            throw ControlError(
                .failed, "cannot listen for HTTP requests on \(address): \(channelErrorText(error)); change \(key)")
        }
    }
}
