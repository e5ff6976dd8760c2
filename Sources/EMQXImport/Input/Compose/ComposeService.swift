import ConfigSchema
import EMQXSyntax

/// The EMQX service of Compose files: its variables, and the files that its container sees.
struct ComposeService {
    static let home = "/opt/emqx"

    /// Later ones override earlier ones.
    private(set) var variables: [Variable] = []
    private(set) var files = ContainerFiles()
    private(set) var ports = PublishedPorts()
    private let name: String
    private let environment: Environment
    private let interpolation: ComposeInterpolation
    /// Relative paths begin at the first file.
    private let folder: String

    static func isOne(_ file: InputFile) -> Bool {
        [".yml", ".yaml"].contains(where: file.name.lowercased().hasSuffix)
    }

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
        var unused: [Variable] = []
        for file in variableFiles.isEmpty ? beside.map({ [$0] }) ?? [] : variableFiles {
            for variable in try VariableFile.read(file.text(), known: environment.variables) {
                known[variable.name] = environment.variables[variable.name] ?? variable.value
                guard !variableFiles.isEmpty, variable.name.firstMatch(of: /^EMQX_(AUTHENTICATION$|.+__)/) != nil,
                    !composeFiles.contains(where: { $0.bytes.contains(variable.name.utf8) })
                else { continue }
                unused.append(variable)
            }
        }
        interpolation = ComposeInterpolation(variables: known)
        let roots = try composeFiles.map(Self.root)
        name = try Self.serviceName(in: roots, file: first, report)
        for root in roots {
            guard let service = root["services"]?[name] else { continue }
            try checkVersion(of: service)
            try readVariables(of: service)
            readPorts(of: service)
            try readMounts(of: service, in: root)
            for key in ["build", "extends", "entrypoint", "command"] {
                guard let node = service[key] else { continue }
                report.add(
                    "services.\(name).\(key)", .changed,
                    "It is not read. If it provides configuration files or variables, add them as inputs.",
                    at: Place(node))
            }
        }
        for variable in unused where !variables.contains(where: { $0.name == variable.name }) {
            report.add(
                variable.name, .changed, "It is applied, although the Compose file does not pass it to EMQX.",
                at: variable.place)
            variables.append(variable)
        }
        for end in ["yml", "yaml"] {
            let override = first.replacing(/\.ya?ml$/, with: ".override.\(end)")
            guard environment.readFile(override) != nil, !composeFiles.contains(where: { override.hasSuffix($0.name) })
            else { continue }
            report.add(
                override, .leftOut, "Compose reads this file too. Add it as an input and import again.", at: nil)
        }
    }

    /// - Parameter named: the other inputs, which replace what cannot be read.
    func reportUnreadableMounts(in container: Environment, named: [InputFile], _ report: ReportBuilder) {
        func isUnreadable(_ path: String) -> Bool {
            files.isMounted(Self.home + path) && container.readFile(Self.home + path) == nil
        }
        if isUnreadable("/etc/emqx.conf"), !named.contains(where: { $0.name == "emqx.conf" }) {
            report.add(
                "services.\(name).volumes, etc", .leftOut,
                "The mount with emqx.conf and acl.conf cannot be read. Copy them from the container and add them as inputs.",
                at: nil)
        }
        if isUnreadable("/data/configs/cluster.hocon") {
            report.add(
                "services.\(name).volumes", .changed,
                "Settings changed through EMQX's dashboard or API are in its data volume. To import them too, add an `emqx ctl data export`.",
                at: nil)
        }
    }

    private static func root(_ file: InputFile) throws -> YAMLNode {
        let parsed = YAMLParser.parse(try file.text())
        // Compose has the tags `!override` and `!reset`, which discard what earlier files say of a key.
        if let problem = parsed.problems.first(where: { $0.severity == .error && $0.code != .tag }) {
            throw ImportFailure(problem)
        }
        guard let root = parsed.documents.first, root["services"]?.entries != nil else {
            throw ImportFailure(
                .malformedInput, "the file has no services",
                hint: "the only YAML files that can be imported are Compose files",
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

    private func hostPath(_ path: String) -> String {
        if path.hasPrefix("~/"), let home = environment.variables["HOME"] { return home + path.dropFirst() }
        return path.hasPrefix("/") ? path : folder + path
    }

    /// An unset variable is no error here: it stands for a version, or for a port of the host.
    private func roughText(_ node: YAMLNode?) -> String? { (try? text(node)) ?? node?.text }

    /// EMQX 4 has other keys for access control, which would be taken for keys without effect.
    private func checkVersion(of service: YAMLNode) throws {
        guard let image = service["image"], roughText(image)?.firstMatch(of: /emqx(-ee)?:[ve]?[1-4]\./) != nil else {
            return
        }
        throw ImportFailure(
            .malformedInput, "the image is older than EMQX 5",
            hint: "convert its settings to EMQX 5's, or write sluice.yaml yourself", at: Place(image))
    }

    private mutating func readPorts(of service: YAMLNode) {
        if service["ports"]?.tag != nil { ports = PublishedPorts() }
        if roughText(service["network_mode"]) == "host" { ports.add("1-65535") }
        for node in service["ports"]?.items ?? [] {
            ports.add(
                roughText(node) ?? [node["host_ip"], node["target"]].compactMap(roughText).joined(separator: ":"))
        }
    }

    private mutating func readVariables(of service: YAMLNode) throws {
        if service["environment"]?.tag != nil { variables = [] }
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
        if service["volumes"]?.tag != nil { files = ContainerFiles() }
        for node in service["volumes"]?.items ?? [] {
            let parts =
                try text(node)?.split(separator: ":").map(String.init)
                ?? [text(node["source"]), text(node["target"])].compactMap { $0 }
            guard parts.count > 1 else { continue }
            let isPath = [".", "/", "~"].contains(where: parts[0].hasPrefix) || node["type"]?.text == "bind"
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
