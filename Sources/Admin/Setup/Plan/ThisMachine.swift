import Buffers
import ConfigSchema
import Glibc

/// Facts about the machine on which `sluice init` runs. None of them uses the network.
enum ThisMachine {
    static var isRoot: Bool { geteuid() == 0 }

    /// The path by which this program is started: the tarball's launcher, an installation's link in `bin`, or the file.
    static func program() throws -> String {
        if let launcher { return launcher }
        guard let file = realPath("/proc/self/exe") else {
            throw SetupError.usage("Cannot find this program's path without /proc. Name it with --program.")
        }
        let installed = "/lib/sluice/sluice"
        let link = file.dropLast(installed.count) + "/bin/sluice"
        return file.hasSuffix(installed) && realPath(String(link)) == file ? String(link) : file
    }

    /// The unpacked tarball from which this program runs, if a service cannot see it there.
    static var hiddenTarball: String? {
        let suffix = "/bin/sluice"
        guard let launcher, launcher.hasSuffix(suffix), ServiceUnit.hides(launcher) else { return nil }
        return String(launcher.dropLast(suffix.count))
    }

    /// The unpacked tarball from which this program runs, if its folder is known to hold no other programs.
    static var movableTarball: String? {
        launcher == SetupPlan.tarballProgram ? SetupPlan.tarballFolder : hiddenTarball
    }

    private static var launcher: String? {
        getenv("_SLUICE_COMMAND").flatMap { $0.pointee == 0 ? nil : String(cString: $0) }
    }

    /// The addresses of its interfaces, IPv4 first, then its name. Without loopback and link-local addresses.
    static var hosts: [SetupHost] {
        var name = [CChar](repeating: 0, count: 256)
        let hasName = gethostname(&name, name.count - 1) == 0
        let text = String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        let all = addresses
        let texts = (all.filter(\.isV4) + all.filter { !$0.isV4 }).map(\.text) + (hasName ? [text] : [])
        return texts.compactMap { try? SetupHost($0) }.filter { !$0.isLoopback }
    }

    static func has(_ host: SetupHost) -> Bool { host.isLoopback || hosts.contains(host) }

    private static var addresses: [NetworkAddress] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let first = list else { return [] }
        defer { freeifaddrs(first) }
        return sequence(first: first) { $0.pointee.ifa_next }.compactMap { entry in
            guard let address = entry.pointee.ifa_addr else { return nil }
            let raw = UnsafeRawPointer(address)
            return switch Int32(address.pointee.sa_family) {
            case AF_INET: withUnsafeBytes(of: raw.load(as: sockaddr_in.self).sin_addr) { NetworkAddress(bytes: $0) }
            case AF_INET6: withUnsafeBytes(of: raw.load(as: sockaddr_in6.self).sin6_addr) { NetworkAddress(bytes: $0) }
            default: nil
            }
        }
    }
}
