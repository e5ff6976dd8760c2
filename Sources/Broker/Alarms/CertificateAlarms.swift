import Access
import Synchronization
package import TLS

/// Something that presents certificates.
package struct CertificateUser: Sendable {
    package enum Certificates: Sendable {
        /// As they were loaded.
        case loaded([Validity])
        /// A PEM file that is read for each new connection.
        case file(String)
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

    private struct Checked {
        /// By path. A file that cannot be read keeps its last dates; its user reports the failure when it connects.
        var files: [String: (version: FileVersion, validities: [Validity])] = [:]
        var active: Set<String> = []
    }

    private let alarms: AlarmTable
    private let users = Mutex<[Owner: [CertificateUser]]>([:])
    private let checked = Mutex(Checked())

    package init(_ alarms: AlarmTable) { self.alarms = alarms }

    /// Takes effect with the next update.
    package func setUsers(_ current: [CertificateUser], of owner: Owner) { users.withLock { $0[owner] = current } }

    /// Blocks on the files that have changed.
    /// - Parameter now: seconds since 1970.
    package func update(now: Int64) {
        let users = users.withLock { $0.values.flatMap { $0 } }
        checked.withLock { checked in
            var next = Checked()
            for user in users {
                let problems = CertificateProblem.all(in: Self.validities(of: user, checked, &next), now: now)
                for problem in problems {
                    let name = "\(Self.alarmKind(problem))/\(user.id)"
                    if next.active.insert(name).inserted { raise(name, problem, user) }
                }
            }
            for name in checked.active.subtracting(next.active).sorted() { alarms.deactivate(name) }
            checked = next
        }
    }

    private static func validities(of user: CertificateUser, _ last: Checked, _ next: inout Checked) -> [Validity] {
        switch user.certificates {
        case .loaded(let validities): return validities
        case .file(let path):
            var file = next.files[path] ?? last.files[path]
            if case let version = FileVersion(path), version != file?.version {
                file = (version, (try? TLSFile(path).validities()) ?? file?.validities ?? [])
            }
            next.files[path] = file
            return file?.validities ?? []
        }
    }

    private static func alarmKind(_ problem: CertificateProblem) -> String {
        guard problem.validity.kind == .certificate else { return "revocation_list_invalid" }
        return problem.isInvalid ? "certificate_invalid" : "certificate_expiring"
    }

    private func raise(_ name: String, _ problem: CertificateProblem, _ user: CertificateUser) {
        let validity = problem.validity
        let effect =
            validity.kind == .revocationList
            ? ", so the clients that it covers are refused"
            : problem.isInvalid ? ", so peers that verify it cannot connect" : ""
        alarms.activate(
            name,
            details: [
                "user": .text(user.id), "file": .text(validity.file), "subject": .text(validity.subject),
                "valid_from": .text(Validity.text(ofSeconds: validity.start)),
                "valid_until": .text(Validity.text(ofSeconds: validity.end)),
            ],
            message: "\(user.id): \(problem.description.escaped)\(effect). Next: \(problem.remedy)"
                + (user.reloadCommand.map { ", and run: \($0)" } ?? ""))
    }
}
