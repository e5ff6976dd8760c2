import ConfigSchema
import EMQXSyntax

/// All input files as one configuration, in EMQX's order of precedence, and the access lists among them.
struct EMQXInput {
    private(set) var configuration = Setting.map()
    /// Finds the files that the configuration names.
    let locator: FileLocator
    private(set) var accessLists: [SourceFile] = []
    /// By member name, from a data export.
    private(set) var tables: [String: MnesiaTable] = [:]
    /// Whether an input is a configuration, rather than an access list or objects of the REST API.
    private(set) var hasConfigurationFile = false
    /// Nil without a Compose file.
    private(set) var ports: PublishedPorts?

    init(_ inputs: [InputFile], environment host: Environment, report: ReportBuilder) throws {
        let composeFiles = inputs.filter(ComposeService.isOne)
        let variableFiles = inputs.filter { VariableFile.isOne($0) && !ComposeService.isOne($0) }
        var files = inputs.filter { !ComposeService.isOne($0) && !VariableFile.isOne($0) }
        var environment = host
        let variables: [Variable]
        if composeFiles.isEmpty {
            variables = try variableFiles.flatMap {
                try VariableFile.read($0.text(), known: host.variables) { $0.hasPrefix("EMQX_") }
            }
            locator = FileLocator(inputs: inputs.map(\.path), environment: host)
        } else {
            let service = try ComposeService(
                composeFiles, variableFiles: variableFiles, environment: host, report: report)
            variables = service.variables
            ports = service.ports
            environment = service.files.environment(over: host)
            // Files that lie beside a Compose file without being mounted are not EMQX's.
            locator = FileLocator(inputs: [ComposeService.home + "/etc/"] + files.map(\.path), environment: environment)
            service.reportUnreadableMounts(in: environment, named: files, report)
            files = try service.files.inputs(in: environment) + files
        }
        for variable in variables { environment.variables[variable.name] = variable.value }
        hasConfigurationFile = try !composeFiles.isEmpty || variables.contains { try $0.setting() != nil }
        files = try files.map { try unpacked($0, report) }
        Self.reportUnnamedLayers(beside: files, environment, report)
        try merge(files, environment, report)
        // In the order of their names, `EMQX_AUTHENTICATION` comes before `EMQX_AUTHENTICATION__1__SECRET`.
        let newest = Dictionary(variables.map { ($0.name, $0) }) { $1 }
        for setting in try newest.sorted(by: { $0.key < $1.key }).compactMap({ try $0.value.setting() }) {
            Self.reportOverrides(of: configuration, by: setting, path: [], report)
            configuration.merge(setting)
        }
    }

    private mutating func merge(_ files: [InputFile], _ environment: Environment, _ report: ReportBuilder) throws {
        let budget = InputBudget()
        var merged = Setting.map()
        var rest = RESTDocument(report: report)
        for file in files.sorted(by: { Self.rank($0) < Self.rank($1) }) {
            let source = try file.text()
            if file.name == "acl.conf" || ErlangTerm.isAccessList(source) {
                _ = try ErlangTerm.parse(source)
                accessLists.append(source)
                continue
            }
            for document in try HOCONParser.parse(source, budget: budget, environment: environment) {
                if RESTDocument.isOne(document) {
                    rest.add(document, file: file)
                } else {
                    Self.reportOverrides(of: merged, by: document, path: [], report)
                    merged.merge(document)
                    hasConfigurationFile = true
                }
            }
        }
        Self.reportOverrides(of: merged, by: rest.configuration, path: [], report)
        merged.merge(rest.configuration)
        configuration = try Substitutions(root: merged, variables: environment.variables) {
            report.add($0, .changed, $1, at: $2)
        }.resolved()
    }

    /// Higher ranks override lower ones. EMQX 5.0 calls its `cluster.hocon` `cluster-override.conf`, and lets it win.
    private static func rank(_ file: InputFile) -> Int {
        let ends = ["base.hocon", "cluster.hocon", "", "emqx.conf", "cluster-override.conf", "local-override.conf"]
        return ends.firstIndex { !$0.isEmpty && file.name.hasSuffix($0) } ?? 2
    }

    /// EMQX merges these files with `emqx.conf`, and its authentication and authorization may be in them.
    private static func reportUnnamedLayers(
        beside files: [InputFile], _ environment: Environment, _ report: ReportBuilder
    ) {
        let locator = FileLocator(inputs: files.filter { $0.name == "emqx.conf" }.map(\.path), environment: environment)
        let layers =
            ["etc/base.hocon"]
            + ["cluster.hocon", "cluster-override.conf", "local-override.conf"].map { "data/configs/\($0)" }
        for found in layers.compactMap({ locator.find($0) })
        where !files.contains(where: { $0.name.hasSuffix(found.name) }) {
            report.add(
                found.path, .leftOut, "EMQX reads this file too. Add it as an input and import again.", at: nil)
        }
    }

    private mutating func unpacked(_ file: InputFile, _ report: ReportBuilder) throws -> InputFile {
        guard ExportArchive.isOne(file) else { return file }
        let archive = try ExportArchive(file)
        for name in archive.others {
            report.add("\(file.name): \(name)", .leftOut, Alternatives.forArchiveMember(name), at: nil)
        }
        tables.merge(archive.tables) { $1 }
        return archive.configuration
    }

    private static func reportOverrides(of old: Setting, by new: Setting, path: [String], _ report: ReportBuilder) {
        if new.kind == .map {
            guard old.kind == .map else { return }
            for (key, value) in new.entries {
                if let earlier = old[key] { reportOverrides(of: earlier, by: value, path: path + [key], report) }
            }
        } else if let winner = new.place, !old.isBlank, new.text != Setting.mask, old.node.json != new.node.json {
            report.add(path.joined(separator: "."), .changed, "Overridden by \(winner).", at: old.place)
        }
    }
}
