import ConfigSchema
import EMQXSyntax

/// Finds the configuration files that EMQX merges and that the import does not have.
struct MissingLayers {
    /// The inputs that are not Compose or variable files. They replace what cannot be read.
    let named: [InputFile]
    /// EMQX's `node.data_dir`.
    let dataFolder: String
    let version: EMQXVersion
    let unread: UnreadParts

    private static let storedSettings =
        "Settings made in EMQX's dashboard or API are in its data volume. Add an `emqx ctl data export` as an input."
    private static let mainNames = ["emqx.conf", "cluster.hocon", "base.hocon"]

    /// Finds those that lie near the named ones, or in the data folder on this machine.
    func findUnnamed(besides mounted: [InputFile], on host: Environment) {
        let locator = FileLocator(
            inputs: named.filter { Self.mainNames.contains($0.name) }.map(\.path), environment: host)
        let stored = ContainerFiles.configurationFiles.filter { $0.hasPrefix("data/") }.map {
            dataFolder + $0.dropFirst(4)
        }
        if dataFolder.hasPrefix("/"), FileKind(of: dataFolder) == .file, !isNamed("cluster.hocon") {
            unread.add(dataFolder, Self.storedSettings, reach: .storedSettings, at: nil)
        }
        for layer in ContainerFiles.configurationFiles + stored where locator.exists(layer) {
            let name = InputFile(path: layer, bytes: []).name
            guard version.mayRead(name), !(named + mounted).contains(where: { Self.provides(name, $0) }) else {
                continue
            }
            unread.add(
                locator.find(layer)?.path ?? layer, "EMQX reads this file too. Add it as an input and import again.",
                reach: .unnamedFile, at: nil)
        }
    }

    /// Whether the container keeps a database, which has the dashboard's users and is not read.
    func hasDatabase(_ service: ComposeService, _ files: InputFiles) -> Bool {
        service.files.hides(containerDataFolder + "/mnesia", from: files.environment)
    }

    func findInMounts(of service: ComposeService, _ files: InputFiles) {
        let etc = ContainerFiles.home + "/etc/"
        // EMQX does not start without this file, so the mount has more than is seen here.
        let lacksMainFile =
            service.files.isMounted(etc + "emqx.conf") && !isNamed("emqx.conf")
            && files.environment.readFile(etc + "emqx.conf") == nil
        let hidesBase = service.files.hides(etc + "base.hocon", from: files.environment)
        if lacksMainFile || hidesBase && version.mayRead("base.hocon") && !isNamed("base.hocon") {
            unread.add(
                "services.\(service.name).volumes, etc",
                "The mount of etc cannot be read. Copy emqx.conf, base.hocon and acl.conf from the container, and add them as inputs.",
                at: nil)
        }
        let usual = ContainerFiles.home + "/data/configs/cluster.hocon"
        let stored = containerDataFolder + "/configs/cluster.hocon"
        let isElsewhere = files.environment.readFile(stored) != files.environment.readFile(usual)
        guard isElsewhere || service.files.hides(stored, from: files.environment),
            !isNamed("cluster.hocon"), !isNamed("cluster-override.conf")
        else { return }
        unread.add("services.\(service.name).volumes", Self.storedSettings, reach: .storedSettings, at: nil)
    }

    private var containerDataFolder: String {
        (dataFolder.hasPrefix("/") ? "" : ContainerFiles.home + "/") + dataFolder
    }

    private func isNamed(_ name: String) -> Bool { named.contains { Self.provides(name, $0) } }

    /// Any other `.conf` file with settings counts as `emqx.conf`.
    private static func provides(_ name: String, _ file: InputFile) -> Bool {
        if file.name.hasSuffix(name) { return true }
        return name == "emqx.conf" && file.name.hasSuffix(".conf") && !file.name.hasSuffix("-override.conf")
            && !ErlangTerm.isAccessList(SourceFile(name: file.path, bytes: file.bytes))
    }
}
