import Control
import Logging
import Mesh
import NodeConfig

extension RunningCluster.Credentials {
    /// Reads the certificate and the cookie, and creates those that the configuration does not name.
    init(_ configuration: BrokerConfiguration, logger: Logger) throws {
        let (name, directory) = (NodeName(configuration.node.name), configuration.node.dataDirectory)
        do {
            let certificate =
                try configuration.cluster.tls.map(LinkCertificate.read)
                ?? .readOrMake(directory + "/mesh.pem", name: name)
            self.init(cookie: try Self.cookie(configuration, logger), certificate: certificate)
        } catch { throw Failure("cannot start the cluster node: \(error)") }
    }

    private static func cookie(_ configuration: BrokerConfiguration, _ logger: Logger) throws -> MeshCookie {
        if let configured = configuration.node.cookie { return try MeshCookie(configured.revealed) }
        let path = configuration.node.dataDirectory + "/cookie"
        let (cookie, isNew) = try CookieFile.readOrMake(path)
        if isNew {
            logger.warning(
                "A cluster cookie was created. Joining nodes need the same cookie: copy the file into their data directories, or set node.cookie.",
                metadata: ["cluster.cookie_file": "\(path)"])
        }
        return cookie
    }
}
