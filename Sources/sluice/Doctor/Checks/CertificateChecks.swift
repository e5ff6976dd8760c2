import Control
import Problems

/// The files of certificates. One file is one finding, however many listeners and connectors use it.
enum CertificateChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        evidence.installations.flatMap { node, installation in
            installation.certificates.map { certificate in
                let users = installation.certificates.filter { $0.problem == certificate.problem }.map(\.user)
                return finding(certificate, users: Set(users).sorted(), on: node)
            }
        }
    }

    private static func finding(_ certificate: DoctorFacts.Certificate, users: [String], on node: String) -> Finding {
        let reload = "If the node is running, send it SIGHUP."
        let renew = "\(certificate.remedy ?? "replace the file"). \(reload)"
        let (severity, code, remedy): (Finding.Severity, String, String) =
            switch certificate.state {
            case .invalid: (.problem, Alarms.clients.certificateInvalid.name, renew)
            case .expiring: (.warning, Alarms.clients.certificateExpiring.name, renew)
            case .invalidRevocationList: (.problem, Alarms.clients.revocationListInvalid.name, renew)
            case .unknownIssuer: (.warning, "certificate_issuer_unknown", renew)
            case .outdatedAuthority:
                (
                    .warning, "authority_outdated",
                    "Renew it, or remove it from the file once no peer needs it. \(reload)"
                )
            case .unreadable:
                (
                    .problem, "certificate_unreadable",
                    "Put back a matching certificate and key in PEM that the node's user can read, before it restarts."
                )
            case .hidden:
                (
                    .unknown, "certificate_not_checked",
                    "Run sluice doctor as the node's user, or while the node is running."
                )
            }
        let problem =
            certificate.remedy == nil ? "TLS files cannot be used: " + certificate.problem : certificate.problem
        return Finding(
            severity, .certificates, code, about: certificate.file, on: [node],
            "\(problem.capitalised) (\(users.listed))", next: remedy)
    }
}
