import ConfigSchema
import EMQXSyntax

/// The EMQX service of a Compose project: its version, variables and ports, and the files that its container sees.
struct ComposeService {
    let name: String
    private(set) var version: EMQXVersion?
    private(set) var files = ContainerFiles()
    private(set) var ports = PublishedPorts()
    private(set) var hostName: String?
    /// Its IPv4 address, if that is fixed.
    private(set) var address: String?
    private var imageVariables: [Variable] = []
    private var fileVariables: [Variable] = []
    private var ownVariables: [Variable] = []
    private let project: ComposeProject
    private let environment: Environment
    private let unread: UnreadParts

    /// Later ones override earlier ones.
    var variables: [Variable] { imageVariables + fileVariables + ownVariables }

    init(_ project: ComposeProject, environment: Environment, unread: UnreadParts, report: ReportBuilder) throws {
        self.project = project
        self.environment = environment
        self.unread = unread
        name = try project.emqxServiceName(report)
        let definitions = try project.definitions(of: name, unread)
        for definition in definitions {
            try readVariables(of: definition)
            readPorts(of: definition.service)
            try readMounts(of: definition)
            hostName = project.roughText(definition.service["hostname"]) ?? hostName
            address =
                project.roughText(definition.service["networks"]?.entries?.first?.value["ipv4_address"]) ?? address
        }
        try readImage(of: definitions)
        findScripts(of: definitions)
        for variable in project.unpassedVariables where !variables.contains(where: { $0.name == variable.name }) {
            report.add(
                variable.name, .changed, "It is applied, although the Compose file does not pass it to EMQX.",
                at: variable.place)
            ownVariables.append(variable)
        }
        for path in project.unnamedOverrides {
            unread.add(
                path, "Compose reads this file too. Add it as an input and import again.", reach: .unnamedFile, at: nil)
        }
    }

    private mutating func readImage(of definitions: [ComposeProject.Definition]) throws {
        let image: ContainerImage
        if let built = definitions.last(where: { $0.service["build"] != nil }), let build = built.service["build"] {
            image = try Dockerfile.image(of: build, in: built.folder, project, environment)
        } else if let node = definitions.compactMap({ $0.service["image"] }).last {
            image = try ContainerImage(project.roughText(node) ?? "", at: Place(node))
        } else {
            return
        }
        version = image.version
        imageVariables = image.variables
        files.imageFiles = image.files
        let key = definitions.contains { $0.service["build"] != nil } ? "build" : "image"
        for (reason, place) in image.unreadParts { unread.add("services.\(name).\(key)", reason, at: place) }
    }

    /// Finds the programs that may configure EMQX when its container starts.
    private func findScripts(of definitions: [ComposeProject.Definition]) {
        for key in ["entrypoint", "command", "post_start", "volumes_from"] {
            guard let node = definitions.compactMap({ $0.service[key] }).last, !node.isNull else { continue }
            if ContainerImage.onlyStartsEMQX((node.items ?? [node]).map { $0.text ?? $0.json }) { continue }
            unread.add(
                "services.\(name).\(key)",
                "It may provide configuration files or variables. Copy them from the container and add them as inputs.",
                at: Place(node))
        }
        guard let script = ContainerImage.startScripts.first(where: files.isReplaced) else { return }
        unread.add(
            "services.\(name), start script",
            "\(script) is replaced, and may set variables. Add them as a .env file.", at: nil)
    }

    private mutating func readPorts(of service: YAMLNode) {
        if service["ports"]?.tag != nil { ports = PublishedPorts() }
        if project.roughText(service["network_mode"]) == "host" { ports.add("1-65535") }
        for node in service["ports"]?.items ?? [] {
            let parts = [node["host_ip"], node["target"]].compactMap(project.roughText)
            ports.add(project.roughText(node) ?? parts.joined(separator: ":"))
        }
    }

    private mutating func readVariables(of definition: ComposeProject.Definition) throws {
        let service = definition.service
        if service["env_file"]?.tag != nil { fileVariables = [] }
        if service["environment"]?.tag != nil { ownVariables = [] }
        for node in service["env_file"].map({ $0.items ?? [$0] }) ?? [] {
            try readVariableFile(node, in: definition.folder)
        }
        for entry in service["environment"]?.entries ?? [] where entry.name.hasPrefix("EMQX_") {
            add(entry.name, try project.text(entry.value), at: entry.key)
        }
        for item in service["environment"]?.items ?? [] where item.text?.hasPrefix("EMQX_") == true {
            let text = try project.text(item) ?? ""
            let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            add(String(parts[0]), parts.dropFirst().first.map(String.init), at: item)
        }
    }

    private mutating func readVariableFile(_ node: YAMLNode, in folder: String) throws {
        guard let written = try project.text(node["path"] ?? node) else { return }
        let path = project.hostPath(written, in: folder)
        guard let bytes = environment.readFile(path) else {
            guard node["required"]?.text == "false" else {
                throw ImportFailure(
                    .missingInput, "the env_file \(path) cannot be read", hint: "create it", at: Place(node))
            }
            return unread.add(
                "services.\(name).env_file", "The optional file \(path) cannot be read. Copy it from the server.",
                at: Place(node))
        }
        let source = try InputFile(path: path, bytes: bytes).text()
        fileVariables += try VariableFile.read(source, known: project.interpolation.variables) { $0.hasPrefix("EMQX_") }
    }

    /// - Parameter value: nil passes the variable through.
    private mutating func add(_ variable: String, _ value: String?, at node: YAMLNode) {
        guard let value = value ?? project.interpolation.variables[variable] else {
            return unread.add(
                variable, "Compose passes it on from the shell, where it is not set. Set it for the import.",
                at: Place(node))
        }
        ownVariables.append(Variable(name: variable, value: value, place: Place(node)))
    }

    private mutating func readMounts(of definition: ComposeProject.Definition) throws {
        let service = definition.service
        if service["volumes"]?.tag != nil { files = ContainerFiles() }
        for node in service["volumes"]?.items ?? [] {
            guard let (source, target) = try project.mount(node, in: definition.folder, project.text) else { continue }
            files.mount(source, at: target)
        }
        for (kind, defaultFolder) in [("configs", "/"), ("secrets", "/run/secrets/")] {
            for node in service[kind]?.items ?? [] {
                guard let name = try project.text(node["source"] ?? node) else { continue }
                let target = try project.text(node["target"]) ?? name
                let source = try source(of: project.declaration(name, among: kind))
                files.mount(source, at: target.hasPrefix("/") ? target : defaultFolder + target)
            }
        }
    }

    /// The content of a config or a secret.
    private func source(of declaration: YAMLNode?) throws -> ContainerFiles.Source {
        if let file = try project.text(declaration?["file"]) {
            return .host(project.hostPath(file, in: project.folder))
        }
        let variable = try project.text(declaration?["environment"]).flatMap { project.interpolation.variables[$0] }
        return try (project.text(declaration?["content"]) ?? variable).map { .content(Array($0.utf8)) } ?? .unreadable
    }
}
