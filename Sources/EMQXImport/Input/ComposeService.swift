import ConfigSchema
import EMQXSyntax

/// The EMQX service of Compose files: its variables, and the files that its container sees.
struct ComposeService {
    static let home = "/opt/emqx"

    /// Later ones override earlier ones.
    private(set) var variables: [Variable] = []
    private(set) var files = ContainerFiles()
    private let environment: Environment
    private let interpolation: ComposeInterpolation
    /// Relative paths begin at the first file.
    private let folder: String

    static func isOne(_ file: InputFile) -> Bool { file.name.hasSuffix(".yml") || file.name.hasSuffix(".yaml") }

    /// - Parameters:
    ///   - composeFiles: later ones override earlier ones.
    ///   - variableFiles: for `${…}` in them; if there is none, the `.env` beside the first.
    init(_ composeFiles: [InputFile], variableFiles: [InputFile], environment: Environment, report: ReportBuilder)
        throws
    {
        self.environment = environment
        let first = composeFiles[0].path
        let folder = first.lastIndex(of: "/").map { String(first[...$0]) } ?? ""
        self.folder = folder
        let beside = environment.readFile(folder + ".env").map { InputFile(path: folder + ".env", bytes: $0) }
        var known = environment.variables
        for file in variableFiles.isEmpty ? beside.map({ [$0] }) ?? [] : variableFiles {
            for variable in try VariableFile.read(file.text(), known: environment.variables) {
                known[variable.name] = environment.variables[variable.name] ?? variable.value
            }
        }
        interpolation = ComposeInterpolation(variables: known)
        let roots = try composeFiles.map(Self.root)
        let name = try Self.serviceName(in: roots, file: first, report)
        for root in roots {
            guard let service = root["services"]?[name] else { continue }
            try readVariables(of: service)
            try readMounts(of: service, in: root)
            for key in ["build", "extends", "entrypoint", "command"] {
                guard let node = service[key] else { continue }
                report.add(
                    "services.\(name).\(key)", .changed,
                    "It is not read. If it brings configuration files or variables, name them as inputs too.",
                    at: Place(node))
            }
        }
        if files.hasVolume(over: Self.home + "/data/configs/cluster.hocon") {
            report.add(
                "services.\(name).volumes", .changed,
                "What was set through EMQX's dashboard or API is in its data volume. To import that too, add an `emqx ctl data export`.",
                at: nil)
        }
    }

    private static func root(_ file: InputFile) throws -> YAMLNode {
        let parsed = YAMLParser.parse(try file.text())
        if let problem = parsed.problems.first(where: { $0.severity == .error }) { throw ImportFailure(problem) }
        guard let root = parsed.documents.first, root["services"]?.entries != nil else {
            throw ImportFailure(
                .malformedInput, "the file has no services", hint: "of YAML files, only Compose files are read",
                file: file.path)
        }
        return root
    }

    /// The first service with EMQX's image, or else with variables such as `EMQX_MQTT__…`.
    private static func serviceName(in roots: [YAMLNode], file: String, _ report: ReportBuilder) throws -> String {
        let services = roots.flatMap { $0["services"]?.entries ?? [] }
        var candidates = services.filter {
            $0.value["image"]?.text?.firstMatch(of: /(^|\/|:-)emqx(-enterprise|-ee)?($|[:@}])/) != nil
        }
        if candidates.isEmpty {
            candidates = services.filter { $0.value["environment"]?.json.firstMatch(of: /EMQX_[A-Z]+__/) != nil }
        }
        guard let name = candidates.first?.name else {
            throw ImportFailure(.missingInput, "no service has EMQX's image or its variables", hint: nil, file: file)
        }
        for other in candidates where other.name != name {
            report.add(
                "services.\(other.name)", .changed, "Only the first EMQX service, \(name), is read.",
                at: Place(other.key))
        }
        return name
    }

    private func text(_ node: YAMLNode?) throws -> String? {
        guard let node, let text = node.text, !node.isNull else { return nil }
        return try interpolation.resolve(text, at: Place(node))
    }

    private func hostPath(_ path: String) -> String { path.hasPrefix("/") ? path : folder + path }

    private mutating func readVariables(of service: YAMLNode) throws {
        for node in service["env_file"].map({ $0.items ?? [$0] }) ?? [] {
            guard let path = try text(node["path"] ?? node).map(hostPath) else { continue }
            guard let bytes = environment.readFile(path) else {
                if node["required"]?.text == "false" { continue }
                throw ImportFailure(
                    .missingInput, "the env_file \(path) cannot be read", hint: "create it", at: Place(node))
            }
            variables += try VariableFile.read(
                InputFile(path: path, bytes: bytes).text(), known: interpolation.variables
            ) {
                $0.hasPrefix("EMQX_")
            }
        }
        for entry in service["environment"]?.entries ?? [] where entry.name.hasPrefix("EMQX_") {
            add(entry.name, try text(entry.value), at: entry.key)
        }
        for item in service["environment"]?.items ?? [] where item.text?.hasPrefix("EMQX_") == true {
            let parts = try text(item)?.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false) ?? []
            add(String(parts.first ?? ""), parts.dropFirst().first.map(String.init), at: item)
        }
    }

    /// - Parameter value: nil passes the variable through.
    private mutating func add(_ name: String, _ value: String?, at node: YAMLNode) {
        guard let value = value ?? interpolation.variables[name] else { return }
        variables.append(Variable(name: name, value: value, place: Place(node)))
    }

    private mutating func readMounts(of service: YAMLNode, in root: YAMLNode) throws {
        for node in service["volumes"]?.items ?? [] {
            let parts =
                try text(node)?.split(separator: ":").map(String.init)
                ?? [text(node["source"]), text(node["target"])].compactMap { $0 }
            guard parts.count > 1 else { continue }
            let isPath = parts[0].hasPrefix(".") || parts[0].hasPrefix("/") || node["type"]?.text == "bind"
            files.mount(isPath ? .host(hostPath(parts[0])) : .volume, at: parts[1])
        }
        for (kind, defaultFolder) in [("configs", "/"), ("secrets", "/run/secrets/")] {
            for node in service[kind]?.items ?? [] {
                guard let name = try text(node["source"] ?? node), let definition = root[kind]?[name] else { continue }
                let target = try text(node["target"]) ?? name
                let path = target.hasPrefix("/") ? target : defaultFolder + target
                if let content = try text(definition["content"]) {
                    files.mount(.content(Array(content.utf8)), at: path)
                } else if let file = try text(definition["file"]) {
                    files.mount(.host(hostPath(file)), at: path)
                }
            }
        }
    }
}

extension Place {
    fileprivate init(_ node: YAMLNode) {
        let lineEnds = node.source.bytes.indices.lazy.filter { node.source.bytes[$0] == UInt8(ascii: "\n") }
        let lineStart = Array(lineEnds.prefix(node.start.line - 1)).last.map { $0 + 1 } ?? 0
        self.init(source: node.source, offset: min(node.source.bytes.count, lineStart + node.start.column - 1))
    }
}
