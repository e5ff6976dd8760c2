import ConfigSchema
import EMQXSyntax

/// Finds the files that EMQX's configuration names: in its container, or near the inputs.
struct InputFiles {
    /// The files as EMQX sees them.
    let environment: Environment
    private let locator: FileLocator
    /// Finds copies of the files that a container has and the import cannot read.
    private let copies: FileLocator?
    private let container: ContainerFiles?

    init(inputs: [InputFile], host: Environment) {
        environment = host
        locator = FileLocator(inputs: inputs.map(\.path), environment: host)
        copies = nil
        container = nil
    }

    /// - Parameter named: the inputs that are not Compose files.
    init(container: ContainerFiles, composeFolder: String, named: [InputFile], host: Environment) {
        self.container = container
        environment = container.environment(over: host)
        locator = FileLocator(inputs: [ContainerFiles.home + "/etc/"] + named.map(\.path), environment: environment)
        let mounted = ContainerFiles.configurationFiles.compactMap {
            container.hostPath(of: "\(ContainerFiles.home)/\($0)")
        }
        copies = FileLocator(inputs: [composeFolder] + mounted, environment: host)
    }

    /// A file that a key names.
    func find(_ written: String) -> InputFile? { locator.find(written) ?? copies?.find(written) }

    /// A file that EMQX reads without being told, or that decides access. One that lies beside a Compose file without being
    /// mounted is not EMQX's.
    /// - Parameter byNameAlone: whether a file of that name directly beside an input counts.
    func findOriginal(_ written: String, byNameAlone: Bool = true) -> InputFile? {
        locator.find(written, byNameAlone: byNameAlone)
    }

    /// Whether the deployment has its own `etc/NAME` instead of the official one, even if that cannot be read.
    /// - Parameter countsUnreadMounts: whether a mount that cannot be read may have one.
    func replaces(etcFile name: String, countsUnreadMounts: Bool) -> Bool {
        let path = "\(ContainerFiles.home)/etc/\(name)"
        if locator.exists("${EMQX_ETC_DIR}/\(name)") { return true }
        guard let container, container.isMounted(path) else { return false }
        return countsUnreadMounts || !container.hides(path, from: environment)
    }
}
