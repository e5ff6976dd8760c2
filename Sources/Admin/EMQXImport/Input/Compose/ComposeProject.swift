import ConfigSchema
import EMQXSyntax

/// The Compose files of one project: the variables of their `${…}`, and which service is EMQX.
struct ComposeProject {
    /// A service as one file defines it.
    struct Definition {
        let service: YAMLNode
        /// Its relative paths begin here.
        let folder: String
    }

    let interpolation: ComposeInterpolation
    /// The EMQX settings of named `.env` files that no Compose file mentions.
    private(set) var unpassedVariables: [Variable] = []
    private let files: [InputFile]
    private let roots: [YAMLNode]
    private let environment: Environment

    static func isOne(_ file: InputFile) -> Bool {
        [".yml", ".yaml"].contains(where: file.name.lowercased().hasSuffix)
    }

    /// - Parameters:
    ///   - files: later ones override earlier ones.
    ///   - variableFiles: for `${…}` in them; if there is none, the `.env` beside the first.
    init(_ files: [InputFile], variableFiles: [InputFile], environment: Environment) throws {
        self.files = files
        self.environment = environment
        let path = files[0].folder + ".env"
        let beside = environment.readFile(path).map { [InputFile(path: path, bytes: $0)] } ?? []
        var known = environment.variables
        for file in variableFiles.isEmpty ? beside : variableFiles {
            for variable in try VariableFile.read(file.text(), known: environment.variables) {
                known[variable.name] = environment.variables[variable.name] ?? variable.value
                guard !variableFiles.isEmpty, variable.name.firstMatch(of: /^EMQX_(AUTHENTICATION$|.+__)/) != nil,
                    !files.contains(where: { $0.bytes.contains(variable.name.utf8) })
                else { continue }
                unpassedVariables.append(variable)
            }
        }
        interpolation = ComposeInterpolation(variables: known)
        roots = try files.map(Self.root)
    }

    /// Where the project's relative paths begin.
    var folder: String { files[0].folder }
    var services: [YAMLEntry] { roots.flatMap { $0["services"]?.entries ?? [] } }

    /// The files that Compose merges without being told, and that are not among the inputs.
    var unnamedOverrides: [String] {
        let stems = [files[0].path.replacing(/\.ya?ml$/, with: ""), folder + "compose", folder + "docker-compose"]
        let overrides = Set(stems.flatMap { [$0 + ".override.yml", $0 + ".override.yaml"] }).sorted()
        let listed = interpolation.variables["COMPOSE_FILE"]?.split(whereSeparator: ":;".contains)
        let paths =
            listed?.map { hostPath(String($0), in: folder) } ?? overrides.filter { environment.readFile($0) != nil }
        return paths.filter { path in !files.contains { ("/" + path).hasSuffix("/" + $0.name) } }
    }

    /// The services of the files that the top-level `include` names, each with its folder.
    /// - Returns: also the entries that cannot be read, or that include further files.
    func includedServices() throws -> (services: [(YAMLEntry, String)], unreadable: [YAMLNode]) {
        var services: [(YAMLEntry, String)] = []
        var unreadable: [YAMLNode] = []
        for node in roots.flatMap({ $0["include"]?.items ?? [] }) {
            let path = roughText(node["path"] ?? node).map { hostPath($0, in: folder) }
            guard let path, let bytes = environment.readFile(path) else {
                unreadable.append(node)
                continue
            }
            let file = InputFile(path: path, bytes: bytes)
            let root = YAMLParser.parse(try file.text()).documents.first
            if root == nil || root?["include"] != nil { unreadable.append(node) }
            services += (root?["services"]?.entries ?? []).map { ($0, file.folder) }
        }
        return (services, unreadable)
    }

    /// An entry of a service's `volumes`; nil for a temporary file system.
    /// - Parameter text: ``text(_:)`` or ``roughText(_:)``.
    func mount(_ node: YAMLNode, in folder: String, _ text: (YAMLNode?) throws -> String?) rethrows
        -> (source: ContainerFiles.Source, target: String)?
    {
        let parts =
            try text(node)?.split(separator: ":").map(String.init)
            ?? [text(node["source"]), text(node["target"])].compactMap { $0 }
        guard let first = parts.first, node["type"]?.text != "tmpfs" else { return nil }
        guard parts.count > 1 else { return (.unreadable, first) }
        // A path of Windows, such as `D:/emqx`.
        if first.count == 1, first != ".", parts.count > 2, parts[2].hasPrefix("/") { return (.unreadable, parts[2]) }
        let isPath = [".", "/", "~"].contains(where: first.hasPrefix) || node["type"]?.text == "bind"
        return (isPath ? .host(hostPath(first, in: folder)) : .unreadable, parts[1])
    }

    /// An entry of the top-level `configs` or `secrets`.
    func declaration(_ name: String, among kind: String) -> YAMLNode? { roots.compactMap { $0[kind]?[name] }.last }

    /// The first service with EMQX's image, or else with its variables or folders.
    func emqxServiceName(_ report: ReportBuilder) throws -> String {
        let signs: [(Definition) -> Bool] = [
            { $0.service["image"]?.text?.firstMatch(of: /(^|\/|:-)emqx(-enterprise|-ee)?($|[:@}])/) != nil },
            { $0.service["environment"]?.json.firstMatch(of: /EMQX_[A-Z]+__/) != nil },
            { $0.service["volumes"]?.json.contains(ContainerFiles.home) == true },
            { ($0.service["build"] ?? $0.service["image"])?.json.lowercased().contains("emqx") == true },
        ]
        let all = try services.map { (entry: $0, chain: try extended(Definition(service: $0.value, folder: folder))) }
        let candidates = signs.lazy.map { sign in all.filter { $0.chain.definitions.contains(where: sign) } }
        let found = candidates.first { !$0.isEmpty }?.map(\.entry) ?? []
        // A service with profiles does not run by default.
        guard let name = (found.first { $0.value["profiles"] == nil } ?? found.first)?.name else {
            throw ImportFailure(
                .missingInput, "no service has EMQX's image or its variables", hint: nil, file: files[0].path)
        }
        for other in found where other.name != name {
            report.add(
                "services.\(other.name)", .changed, "Only one EMQX service, \(name), is read.",
                at: Place(other.key))
        }
        return name
    }

    /// A service's definitions with those that they extend. Later ones override earlier ones.
    func definitions(of name: String, _ unread: UnreadParts) throws -> [Definition] {
        try services.filter { $0.name == name }.flatMap { entry in
            let (definitions, broken) = try extended(Definition(service: entry.value, folder: folder))
            if let broken {
                unread.add(
                    "services.\(name).extends",
                    "The service that it extends cannot be read. Copy that file to the path that extends names.",
                    at: Place(broken))
            }
            return definitions
        }
    }

    /// - Returns: also the `extends` that leads nowhere.
    private func extended(_ first: Definition) throws -> (definitions: [Definition], broken: YAMLNode?) {
        var definitions = [first]
        var candidates = roots
        while let reference = definitions[0].service["extends"] {
            guard definitions.count <= InputBudget.maxIncludeDepth else { return (definitions, reference) }
            var folder = definitions[0].folder
            if let written = roughText(reference["file"]) {
                let path = hostPath(written, in: folder)
                guard let bytes = environment.readFile(path) else { return (definitions, reference) }
                let file = InputFile(path: path, bytes: bytes)
                candidates = [try Self.root(file)]
                folder = file.folder
            }
            let name = roughText(reference["service"] ?? reference) ?? ""
            guard let service = candidates.compactMap({ $0["services"]?[name] }).first else {
                return (definitions, reference)
            }
            definitions.insert(Definition(service: service, folder: folder), at: 0)
        }
        return (definitions, nil)
    }

    func text(_ node: YAMLNode?) throws -> String? {
        guard let node, let text = node.text, !node.isNull else { return nil }
        return try interpolation.resolve(text, at: Place(node))
    }

    /// As written if a variable is not set, which is no error where it stands for a version or a port of the host.
    func roughText(_ node: YAMLNode?) -> String? { (try? text(node)) ?? node?.text }

    func hostPath(_ path: String, in folder: String) -> String {
        if path.hasPrefix("~/"), let home = environment.variables["HOME"] { return home + path.dropFirst() }
        return path.hasPrefix("/") ? path : folder + path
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
}

extension Place {
    init(_ node: YAMLNode) {
        let lineEnds = node.source.bytes.indices.lazy.filter { node.source.bytes[$0] == UInt8(ascii: "\n") }
        let lineStart = Array(lineEnds.prefix(node.start.line - 1)).last.map { $0 + 1 } ?? 0
        self.init(source: node.source, offset: min(node.source.bytes.count, lineStart + node.start.column - 1))
    }
}
