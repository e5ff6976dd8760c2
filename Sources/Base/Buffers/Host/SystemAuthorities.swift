import Glibc
import Synchronization

/// The host's CA certificates, for every TLS client that has no `cacertfile`.
///
/// Each library has one distribution's path compiled in, and libpq reads no folder. So all get one file from here, with the
/// certificates that OpenSSL's two variables select: a bundle, and folders of hashed names. [ADR-0057]
package enum SystemAuthorities {
    package struct Failure: Error, Equatable, CustomStringConvertible {
        package let description: String
    }

    private struct State {
        var result: Result<String, Failure>?
        /// Of the bundle and the folders that `result` was made from.
        var versions: [Int] = []
        var nextCheck = Int64.min
        /// The descriptor of the merged file. It keeps its number, so a path that was handed out stays valid.
        var merged: Int32?
    }

    /// Of Debian, Ubuntu and Alpine; RHEL and CentOS; SUSE; Alpine without its package.
    private static let bundles = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
        "/etc/ssl/cert.pem",
    ]
    private static let namedBundle = variable("SSL_CERT_FILE")
    private static let folders = (variable("SSL_CERT_DIR") ?? "/etc/ssl/certs").split(separator: ":").map(String.init)
    private static let checkMilliseconds: Int64 = 1000
    private static let state = Mutex(State())

    /// The path of a PEM file. It follows changes on the host within a second, and may block to read them.
    package static func file() throws(Failure) -> String {
        try state.withLock { state in
            let now = MonotonicClock.milliseconds
            if let result = state.result, now < state.nextCheck { return result }
            state.nextCheck = now + checkMilliseconds
            let bundle = namedBundle ?? bundles.first { access($0, R_OK) == 0 }
            let versions = ([bundle ?? ""] + folders).flatMap(version)
            if case .success(let path) = state.result, versions == state.versions { return .success(path) }
            let result = Result { () throws(Failure) in try combine(bundle, into: &state.merged) }
            state.result = result
            state.versions = versions
            return result
        }.get()
    }

    /// The bundle itself, unless the folders add a certificate.
    private static func combine(_ bundle: String?, into merged: inout Int32?) throws(Failure) -> String {
        var bundled: [[UInt8]] = []
        if let bundle {
            guard let found = PEMCertificates.read(bundle) else {
                let origin = namedBundle == nil ? "" : ", which SSL_CERT_FILE names"
                throw systemFailure("cannot read the CA certificates in \(bundle)\(origin)")
            }
            bundled = found
        }
        var known = Set(bundled)
        let added = folders.flatMap(PEMCertificates.read(folder:)).filter { known.insert($0).inserted }
        guard !known.isEmpty else {
            let places = (namedBundle.map { [$0] } ?? bundles) + folders
            throw Failure(
                description: "this host has no CA certificates in \(places.joined(separator: ", ")); "
                    + "install the package ca-certificates, or name a PEM file in SSL_CERT_FILE or ssl.cacertfile")
        }
        if let bundle, added.isEmpty { return bundle }
        let descriptor = try unnamedFile(Array((bundled + added).joined()))
        if let merged {
            defer { close(descriptor) }
            guard dup2(descriptor, merged) >= 0 else { throw systemFailure("cannot merge the host's CA certificates") }
        }
        let kept = merged ?? descriptor
        merged = kept
        _ = fcntl(kept, F_SETFD, FD_CLOEXEC)
        return "/proc/self/fd/\(kept)"
    }

    private static func unnamedFile(_ bytes: [UInt8]) throws(Failure) -> Int32 {
        // A container with a read-only root has only the first.
        for folder in ["/dev/shm", "/tmp"] {
            var path = Array("\(folder)/sluice-ca-XXXXXX".utf8CString)
            let descriptor = mkstemp(&path)
            guard descriptor >= 0 else { continue }
            unlink(path)
            if bytes.withUnsafeBytes({ WholeFile.write($0, to: descriptor) }) { return descriptor }
            close(descriptor)
        }
        throw systemFailure("cannot merge the host's CA certificates in /dev/shm or /tmp")
    }

    private static func version(of path: String) -> [Int] {
        var status = stat()
        guard stat(path, &status) == 0 else { return [0] }
        return [Int(truncatingIfNeeded: status.st_ino), status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec]
    }

    private static func systemFailure(_ problem: String) -> Failure {
        Failure(description: "\(problem): \(String(cString: strerror(errno)))")
    }

    private static func variable(_ name: String) -> String? {
        getenv(name).flatMap { $0.pointee == 0 ? nil : String(cString: $0) }
    }
}
