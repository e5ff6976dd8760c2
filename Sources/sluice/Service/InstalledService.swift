import Buffers
import ConfigSchema
import Control
import FoundationEssentials
import Glibc

/// The node that the package or `sluice init` has installed on this machine, as the command line sees it.
enum InstalledService {
    static let folder = "/etc/sluice"

    static var configurationFile: String { SystemdUnit.installed?.configurationFile ?? folder + "/sluice.yaml" }

    /// Also if this user may not enter the configuration's folder.
    static var exists: Bool { access(configurationFile, F_OK) == 0 || errno == EACCES }

    static func isConfigured(by file: String) -> Bool {
        file == configurationFile || realPath(file).map { $0 == realPath(configurationFile) } == true
    }

    /// This process's environment, with the service's variables over it if the file is the service's configuration.
    /// They never enter this process's own, where they could change what root loads.
    /// - Parameter warns: whether to report an environment file that cannot be read.
    static func environment(ofConfiguration file: String?, warns: Bool = false) -> Environment {
        file.map(isConfigured) == true ? environment(warns: warns) : .process()
    }

    /// The same for rule files, of which one in the service's folder is enough.
    static func environment(ofRules paths: [String]) -> Environment {
        let own = (realPath(folder) ?? folder) + "/"
        let isOwn = paths.contains { (URL(fileURLWithPath: $0).standardized.path + "/").hasPrefix(own) }
        return isOwn ? environment(warns: true) : .process()
    }

    private static func environment(warns: Bool) -> Environment {
        var environment = Environment.process()
        let unit = SystemdUnit.installed
        for assignment in unit?.variables ?? [] {
            guard let equals = assignment.firstIndex(of: "=") else { continue }
            environment.variables[String(assignment[..<equals])] = String(assignment[equals...].dropFirst())
        }
        for path in unit?.environmentFiles ?? [folder + "/sluice.env"] {
            do throws(FileReading.Failure) {
                environment.variables.merge(EnvironmentFile.variables(in: try FileReading.contents(ofFile: path))) {
                    $1
                }
            } catch {
                guard warns, error.code != ENOENT else { continue }
                Problems.print(
                    line: "warning: the service's variables in \(path) cannot be read: \(error)"
                        + (error.code == EACCES ? "; run the command with sudo" : ""))
            }
        }
        return environment
    }
}
