import ConfigSchema
import EMQXSyntax

/// All input files as one configuration, in EMQX's order of precedence, and the access lists among them.
struct EMQXInput {
    private(set) var configuration = Setting.map()
    let files: InputFiles
    let unread: UnreadParts
    private(set) var version = EMQXVersion.unknown
    /// The value of `EMQX_SECURITY_PROFILE`; nil if the container's variables are not known.
    private(set) var securityProfile: String?
    private(set) var accessLists: [SourceFile] = []
    /// By member name, from a data export.
    private(set) var tables: [String: MnesiaTable] = [:]
    /// Whether an input is a configuration, rather than an access list or objects of the REST API.
    private(set) var hasConfigurationFile = false
    /// Nil without a Compose file.
    private(set) var ports: PublishedPorts?
    private(set) var nodeName = NodeNameClues()
    /// Whether a volume may have the dashboard's users.
    private(set) var hasUnreadDatabase = false
    /// The settings that override `cluster.hocon`, and so apply whatever EMQX's dashboard has stored.
    private(set) var overridingSettings = Setting.map()

    /// Whether EMQX needs an authenticator, and opens its default listeners only on loopback. [EMQX emqx_security_profile]
    var isHardened: Bool { securityProfile == "hardened" }

    /// The host of a `bind` that has only a port, if EMQX 6.3 or later chooses one. A host name counts as loopback,
    /// since it is not resolved here. EMQX's image sets `all`. [EMQX node.default_listener_address]
    var portHost: String? {
        guard let host = configuration.at("node.default_listener_address")?.unlessBlank?.text else {
            return isHardened && ports == nil && version.isAtLeast(6, 3) != false ? "127.0.0.1" : nil
        }
        if host == "all" { return "0.0.0.0" }
        return host.wholeMatch(of: /[0-9.]+|[0-9A-Fa-f.]*:[0-9A-Fa-f.:]*/) == nil ? "127.0.0.1" : host
    }

    /// The host of a listener without a `bind`.
    var defaultHost: String { portHost ?? (isHardened ? "127.0.0.1" : "0.0.0.0") }

    init(_ inputs: [InputFile], options: ImportOptions, environment host: Environment, report: ReportBuilder) throws {
        unread = UnreadParts(areEmpty: options.isComplete)
        let composeFiles = inputs.filter(ComposeProject.isOne)
        let variableFiles = inputs.filter { VariableFile.isOne($0) && !ComposeProject.isOne($0) }
        var named = inputs.filter { !ComposeProject.isOne($0) && !VariableFile.isOne($0) }
        var service: ComposeService?
        if composeFiles.isEmpty {
            files = InputFiles(inputs: inputs, host: host)
        } else {
            let project = try ComposeProject(composeFiles, variableFiles: variableFiles, environment: host)
            let found = try ComposeService(project, environment: host, unread: unread, report: report)
            // An export has what they have stored.
            if !named.contains(where: ExportArchive.isOne) {
                try APICallers(project: project, broker: found.name, environment: host).report(to: unread)
            }
            files = InputFiles(container: found.files, composeFolder: project.folder, named: named, host: host)
            service = found
        }
        ports = service?.ports
        version = service?.version ?? .unknown
        let variables = StartScript(
            try service?.variables
                ?? variableFiles.flatMap {
                    try VariableFile.read($0.text(), known: host.variables) { $0.hasPrefix("EMQX_") }
                })
        named = try named.map { try unpacked($0, report) }
        version = options.version ?? version
        let defaultProfile = version.isAtLeast(7) == true ? "hardened" : "legacy"
        securityProfile = variables.securityProfile ?? (service == nil ? nil : defaultProfile)
        let settings = try variables.settings()
        hasConfigurationFile = service != nil || !settings.isEmpty
        var environment = files.environment
        environment.variables.merge(variables.values) { $1 }
        let mounted = try service?.files.inputs(in: environment) ?? []
        let layers = (mounted + named).filter { isRead($0, report) }
        nodeName.container = service.map { ($0.hostName, $0.address) }
        nodeName.isVariable = settings.contains { $0.at("node.name") != nil }
        let budget = InputBudget()
        configuration = try read(layers.filter { !Self.overridesVariables($0) }, budget, environment, report)
        let overrides = try read(layers.filter(Self.overridesVariables), budget, environment, report)
        for setting in settings + [overrides] {
            configuration.merge(Self.overriding(configuration, by: setting, path: [], report))
            overridingSettings.merge(setting)
        }
        let dataFolder = configuration.at("node.data_dir")?.text ?? "data"
        let missing = MissingLayers(named: named, dataFolder: dataFolder, version: version, unread: unread)
        missing.findUnnamed(besides: mounted, on: host)
        guard let service else { return }
        missing.findInMounts(of: service, files)
        hasUnreadDatabase = missing.hasDatabase(service, files)
        // EMQX 5.0 stores the dashboard's settings in `cluster-override.conf`, which nothing overrides.
        if unread.mayHaveStoredSettings, version.isAtLeast(5, 0, 23) == false { overridingSettings = .map() }
    }

    private func isRead(_ file: InputFile, _ report: ReportBuilder) -> Bool {
        if version.mayRead(file.name) { return true }
        report.add(file.path, .changed, "EMQX \(version) does not read it, and neither does the import.", at: nil)
        return false
    }

    /// Merges files, and collects the access lists among them.
    private mutating func read(
        _ files: [InputFile], _ budget: InputBudget, _ environment: Environment, _ report: ReportBuilder
    ) throws -> Setting {
        var merged = Setting.map()
        var rest = RESTDocument(report: report)
        for file in files.sorted(by: { Self.rank($0) < Self.rank($1) }) {
            let source = try file.text()
            if file.name == "acl.conf" || ErlangTerm.isAccessList(source) {
                _ = try ErlangTerm.parse(source)
                accessLists.append(source)
                continue
            }
            let documents: [Setting]
            do { documents = try HOCONParser.parse(source, budget: budget, environment: environment) } catch {
                throw Version4File.failure(of: source) ?? error
            }
            for document in documents {
                if RESTDocument.isOne(document) {
                    rest.add(document, file: file)
                } else {
                    merged.merge(Self.overriding(merged, by: document, path: [], report))
                    if Self.rank(file) > 0 { overridingSettings.merge(document) }
                    hasConfigurationFile = true
                }
            }
        }
        merged.merge(Self.overriding(merged, by: rest.configuration, path: [], report))
        overridingSettings.merge(rest.configuration)
        return try Substitutions(root: merged, variables: environment.variables) {
            report.add($0, .changed, $1, at: $2)
        }.resolved()
    }

    /// Higher ranks override lower ones. EMQX 5.0 calls its `cluster.hocon` `cluster-override.conf`, and lets it win.
    private static func rank(_ file: InputFile) -> Int {
        let ends = ["base.hocon", "cluster.hocon", "", "emqx.conf", "cluster-override.conf", "local-override.conf"]
        return ends.firstIndex { !$0.isEmpty && file.name.hasSuffix($0) } ?? 2
    }

    private static func overridesVariables(_ file: InputFile) -> Bool { rank(file) > 3 }

    private mutating func unpacked(_ file: InputFile, _ report: ReportBuilder) throws -> InputFile {
        guard ExportArchive.isOne(file) else { return file }
        let archive = try ExportArchive(file)
        for name in archive.others {
            report.add("\(file.name): \(name)", .leftOut, Alternatives.forArchiveMember(name), at: nil)
        }
        tables.merge(archive.tables) { $1 }
        version = archive.version ?? version
        nodeName.exported = archive.node
        return archive.configuration
    }

    /// Reports the values that a later layer replaces.
    /// - Returns: that layer, with its header names spelled as in the earlier one, so that the two merge.
    private static func overriding(_ old: Setting, by new: Setting, path: [String], _ report: ReportBuilder) -> Setting
    {
        guard new.kind == .map else {
            if let winner = new.place, !old.isBlank, new.text != Setting.mask, old.node.json != new.node.json {
                report.add(path.joined(separator: "."), .changed, "Overridden by \(winner).", at: old.place)
            }
            return new
        }
        let headers = path.last == "headers" ? old.keys : []
        let spellings = Dictionary(headers.map { ($0.lowercased(), $0) }) { $1 }
        // Variables address the items of a list, and a single authenticator, by number.
        let items = old["mechanism"] == nil ? old.items : [old]
        var result = Setting(.map, at: new.place)
        for (written, value) in new.entries {
            let key = spellings[written.lowercased()] ?? written
            let item = Int(key).flatMap { $0 >= 1 && $0 <= items.count && !old.isUnresolved ? items[$0 - 1] : nil }
            result[key] = (old[key] ?? item).map { overriding($0, by: value, path: path + [key], report) } ?? value
        }
        return result
    }
}
