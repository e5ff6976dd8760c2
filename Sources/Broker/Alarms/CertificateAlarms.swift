import Access
import Problems
import Synchronization
package import TLS

/// Something that presents certificates.
package struct CertificateUser: Sendable {
    package enum Certificates: Sendable {
        /// As they were loaded.
        case loaded([Validity])
        /// A PEM file that is read for each new connection.
        case file(String)
        /// A PEM file with a copy of what a proxy presents.
        case copy(String)
    }

    /// Ends its alarms' names: `listener:ssl:default`, `dashboard`, `sink:http:alerts`.
    let id: String
    let certificates: Certificates
    /// What makes it load a replaced file, unless it does so by itself.
    let reloadCommand: String?

    package init(_ id: String, _ certificates: Certificates, reloadCommand: String? = nil) {
        self.id = id
        self.certificates = certificates
        self.reloadCommand = reloadCommand
    }
}

/// Raises the alarms about the dates of all certificates that a node presents, and of its revocation lists. Any thread.
package final class CertificateAlarms: Sendable {
    /// Each replaces all its users at once.
    package enum Owner: Sendable { case listeners, dashboard, cluster, access, rules }

    /// By path. A file that cannot be read keeps its last dates; its user reports the failure when it connects.
    private typealias Files = [String: (version: FileVersion, validities: [Validity])]

    private let alarms: AlarmTable
    private let users = Mutex<[Owner: [CertificateUser]]>([:])
    private let checked = Mutex<Files>([:])
    /// The same, for readers that must not wait for a file.
    private let published = Mutex<Files>([:])

    package init(_ alarms: AlarmTable) { self.alarms = alarms }

    /// Takes effect with the next update.
    package func setUsers(_ current: [CertificateUser], of owner: Owner) { users.withLock { $0[owner] = current } }

    /// Of a user's file, as the last update has read it.
    func validities(inFile path: String?) -> [Validity] {
        path.flatMap { path in published.withLock { $0[path]?.validities } } ?? []
    }

    /// Blocks on the files that have changed.
    /// - Parameter now: seconds since 1970.
    package func update(now: Int64) {
        let users = users.withLock { $0.values.flatMap { $0 } }
        checked.withLock { checked in
            var next = Files()
            var worst: [Problem] = []
            for user in users {
                for found in CertificateProblem.all(in: Self.validities(of: user, checked, &next), now: now) {
                    let problem = Self.problem(found, of: user)
                    if !worst.contains(where: { $0.id == problem.id }) { worst.append(problem) }
                }
            }
            let types = Alarms.clients
            alarms.replace(
                types.certificateExpiring.kind, types.certificateInvalid.kind, types.revocationListInvalid.kind,
                with: worst)
            checked = next
            published.withLock { $0 = next }
        }
    }

    private static func validities(of user: CertificateUser, _ last: Files, _ next: inout Files) -> [Validity] {
        switch user.certificates {
        case .loaded(let validities): return validities
        case .file(let path), .copy(let path):
            var file = next[path] ?? last[path]
            if case let version = FileVersion(path), version != file?.version {
                // A copy is emptied when the node is no longer to watch the proxy's certificate.
                let previous: [Validity] = if case .copy = user.certificates { [] } else { file?.validities ?? [] }
                file = (version, (try? TLSFile(path).validities()) ?? previous)
            }
            next[path] = file
            return file?.validities ?? []
        }
    }

    private static func problem(_ found: CertificateProblem, of user: CertificateUser) -> Problem {
        let validity = found.validity
        var next = found.remedy + (user.reloadCommand.map { ", and run: \($0)" } ?? "")
        if case .copy = user.certificates {
            next = "renew the proxy's certificate, and then this copy of it; sluice init renew prints the steps"
        }
        let fault: CertificateFault = (
            user: user.id, file: validity.file, subject: validity.subject,
            validFrom: Validity.text(ofSeconds: validity.start), validUntil: Validity.text(ofSeconds: validity.end),
            reason: found.description.escaped, next: next
        )
        guard validity.kind == .certificate else { return Alarms.clients.revocationListInvalid(fault) }
        return found.isInvalid ? Alarms.clients.certificateInvalid(fault) : Alarms.clients.certificateExpiring(fault)
    }
}
