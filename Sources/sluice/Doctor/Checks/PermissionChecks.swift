import Control

/// The files that keep a stopped node's service from starting, because its user may not use them.
enum PermissionChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        guard let service = evidence.service else { return [] }
        let node = evidence.localNode
        var findings = evidence.denials.files.map { file in
            Finding(
                .problem, .configuration, "file_denied", about: file.path, on: [node],
                "The service's user, \(service.user), may not read \(file.path).", next: remedy(file, service)
            ).preventing([.secrets, .certificates])
        }
        let data = evidence.denials.data
        if !data.isEmpty, let directory = evidence.installations.first?.installation.dataDirectory {
            findings.append(
                Finding(
                    .problem, .disk, "data_denied", on: [node],
                    "The service's user, \(service.user), may not use data that another user owns: \(data.listed).",
                    next: evidence.denials.hasForeignData
                        ? "\(directory) has no node's data. Set node.data_dir to an empty folder of that user."
                        : "Run as root: chown -R \(service.user.asShellWord): \((directory + "/").asShellWord)"))
        }
        return findings
    }

    private static func remedy(_ file: Evidence.Denials.File, _ service: SystemdUnit) -> String {
        if service.isDynamic {
            return "Pass a secret with LoadCredential= (systemctl edit sluice), and name it as "
                + "/run/credentials/sluice.service/NAME. Make any other file readable for all users."
        }
        if let folder = file.folder {
            return
                "That user may not enter \(folder). Copy the file into a folder that it may enter, and name it there."
        }
        return "Run as root: chown \(service.user.asShellWord) \(file.path.asShellWord)"
    }
}
