import Broker
import Dispatch
import Logging
import Mesh
import NodeConfig
import Synchronization

/// The operator's own certificate for links between nodes: read again each minute, and by SIGHUP, since it is renewed now and then.
final class LinkCertificate: Sendable {
    private static let pauseSeconds = 60

    private let files: ClusterSettings.TLS
    private let shown: Mutex<[UInt8]>
    private let mesh: TCPMesh
    private let alarms: CertificateAlarms
    private let logger: Logger

    /// - Parameter certificate: what the links began with.
    init(
        _ files: ClusterSettings.TLS, shown certificate: MeshCertificate, _ mesh: TCPMesh, _ alarms: CertificateAlarms,
        _ logger: Logger
    ) throws {
        self.files = files
        shown = Mutex(try certificate.digest())
        self.mesh = mesh
        self.logger = logger
        self.alarms = alarms
        monitor(certificate)
        watch()
    }

    private func monitor(_ certificate: MeshCertificate) {
        alarms.setUsers([CertificateUser("cluster", .loaded(certificate.identity.validities))], of: .cluster)
    }

    /// Blocks on the files.
    static func read(_ files: ClusterSettings.TLS) throws(MeshFileError) -> MeshCertificate {
        var certificate = try MeshCertificate.load(certificateFile: files.certificateFile, keyFile: files.keyFile)
        try certificate.trust(authorityFile: files.authorityFile)
        return certificate
    }

    private func watch() {
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(Self.pauseSeconds)) { [weak self] in
            self?.reload()
            self?.watch()
        }
    }

    /// Links that there are stay. Blocks on the files.
    func reload() {
        do {
            let certificate = try Self.read(files)
            let digest = try certificate.digest()
            guard shown.withLock({ $0 }) != digest else { return }
            try mesh.renew(certificate)
            shown.withLock { $0 = digest }
            monitor(certificate)
            logger.notice("Links between nodes now use the renewed certificate.")
        } catch {
            logger.warning(
                "Cannot read the certificate for links between nodes; the previous one stays active.",
                metadata: ["error": "\(error)"])
        }
    }
}
