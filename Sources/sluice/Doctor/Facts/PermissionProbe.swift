import Buffers
import Control
import FoundationEssentials
import Glibc

/// Asks the kernel which of a stopped node's files its service may not use. Under `sudo`, reading them proves nothing.
enum PermissionProbe {
    private static let maxDataFiles = 100_000
    /// It stands for a user that systemd has yet to make.
    private static let nobody: UInt32 = 65534

    /// Blocks on the files.
    /// - Returns: nothing unless this process is root's or the service's user's.
    static func denials(_ installation: DoctorFacts.Installation, to service: SystemdUnit) -> Evidence.Denials {
        let account = (UInt32(service.user).map { getpwuid($0) } ?? getpwnam(service.user))?.pointee
        guard account != nil || service.isDynamic else { return .init() }
        let user = account?.pw_uid ?? nobody
        let group = service.group.flatMap(groupID) ?? account?.pw_gid ?? nobody
        var groups = [gid_t](repeating: 0, count: 1024)
        var count = Int32(groups.count)
        if getgrouplist(service.user, group, &groups, &count) < 0 { return .init() }
        groups = Array(groups.prefix(Int(count))) + service.otherGroups.compactMap(groupID)

        let directory = installation.dataDirectory
        let foreign = service.isDynamic ? [] : files(in: directory, notOwnedBy: user)
        let named = installation.files.filter { !$0.hasPrefix(directory + "/") }
        let hasForeignData = foreign.count > 1 && access(directory + "/sluice.lock", F_OK) != 0 && errno == ENOENT
        return asRealUser(user, group, groups) {
            let files = named.filter { isDenied($0, R_OK) }.map { path in
                let folders = HostFile.parents(of: path) + HostFile.parents(of: realPath(path) ?? path)
                return Evidence.Denials.File(path: path, folder: folders.last { isDenied($0, X_OK) })
            }
            return Evidence.Denials(
                files: files, data: foreign.filter { isDenied($0, R_OK | W_OK) }, hasForeignData: hasForeignData)
        } ?? .init()
    }

    private static func isDenied(_ path: String, _ mode: Int32) -> Bool { access(path, mode) != 0 && errno == EACCES }

    private static func groupID(_ name: String) -> gid_t? { gid_t(name) ?? getgrnam(name)?.pointee.gr_gid }

    /// With the directory itself, which is all that counts if it cannot be listed.
    private static func files(in directory: String, notOwnedBy user: uid_t) -> [String] {
        guard let root = realPath(directory) else { return [] }
        let names = (try? FileManager.default.subpathsOfDirectory(atPath: root)) ?? []
        let paths = names.prefix(maxDataFiles).filter { !$0.hasPrefix("lost+found") }.sorted().map { root + "/" + $0 }
        return ([root] + paths).filter { path in
            var status = stat()
            return lstat(path, &status) == 0 && status.st_uid != user
        }
    }

    /// `access` decides by the real ids, and all else by the effective ones, which stay.
    private static func asRealUser<Value>(_ user: uid_t, _ group: gid_t, _ groups: [gid_t], _ body: () -> Value)
        -> Value?
    {
        let (ownUser, ownGroup) = (getuid(), getgid())
        guard ownUser != user else { return body() }
        var ownGroups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        guard geteuid() == 0, getgroups(Int32(ownGroups.count), &ownGroups) >= 0 else { return nil }
        defer {
            _ = setreuid(ownUser, .max)
            _ = setregid(ownGroup, .max)
            _ = setgroups(ownGroups.count, ownGroups)
        }
        guard setgroups(groups.count, groups) == 0, setregid(group, .max) == 0, setreuid(user, .max) == 0 else {
            return nil
        }
        return body()
    }
}
