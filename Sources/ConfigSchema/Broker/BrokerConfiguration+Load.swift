extension BrokerConfiguration {
    /// What loading comes to: a configuration unless one of the problems is an error.
    package struct Loaded: Sendable {
        package var configuration: BrokerConfiguration?
        package var problems: [ConfigProblem]
    }

    /// Reads a file (nil: defaults and variables alone), what is set for all nodes of the cluster, and the `SLUICE_…` variables.
    /// Blocks on file reads.
    ///
    /// - Parameters:
    ///   - ignoring: `SLUICE_` variables that mean something else to the caller.
    ///   - shared: what is set for all nodes; nil for what the data directory has of it, as far as it goes with
    ///     the file.
    package static func load(
        file: String?, environment: Environment, ignoring: Set<String> = [], shared: SharedSettings? = nil
    ) -> Loaded {
        var source = SourceFile(name: "configuration", bytes: [])
        if let file {
            guard let bytes = environment.readFile(file) else {
                let problem = ConfigProblem(
                    .unreadableFile, "the configuration file cannot be read", in: SourceFile(name: file, bytes: []),
                    at: SourcePosition(line: 1, column: 1))
                return Loaded(configuration: nil, problems: [problem])
            }
            source = SourceFile(name: file, bytes: bytes)
        }
        let own = load(source, nil, environment, ignoring)
        if let shared { return shared.values.isEmpty ? own : load(source, shared, environment, ignoring) }
        guard let directory = own.configuration?.node.dataDirectory else { return own }
        let path = directory + "/" + SharedSettings.fileName
        guard let bytes = environment.readFile(path) else { return own }
        let parsed = YAMLParser.parse(SourceFile(name: path, bytes: bytes))
        guard !parsed.problems.hasErrors, let tree = parsed.documents.first else {
            return Loaded(configuration: nil, problems: own.problems + parsed.problems)
        }
        // The file may have changed since: what does not go with it is left out.
        let (valid, left) = SharedSettings(tree).validPart {
            load(source, $0, environment, ignoring).problems.filter { $0.severity == .error }
        }
        var loaded = valid.values.isEmpty ? own : load(source, valid, environment, ignoring)
        loaded.problems += left.map { problem in
            var problem = problem
            problem.severity = .warning
            problem.message += "; it is set for all nodes and left out here"
            return problem
        }
        return loaded
    }

    /// Reads what is needed to find a node and its files: the keys of `node` and `cluster`. The others may be wrong, and secrets may be
    /// where only the node itself gets at them.
    package static func find(file: String?, environment: Environment) -> Loaded {
        var source = SourceFile(name: "configuration", bytes: [])
        if let file {
            guard let bytes = environment.readFile(file) else { return load(file: file, environment: environment) }
            source = SourceFile(name: file, bytes: bytes)
        }
        return load(source, nil, environment, [], onlyFinds: true)
    }

    /// What is wrong with a part of a configuration by itself, where it stands. It may have dotted names.
    package static func problems(in part: YAMLNode) -> [ConfigProblem] {
        var context = ReadContext()
        _ = BrokerFields.all.read(part.unfolded, &context)
        return context.problems.filter { $0.severity == .error }
    }

    private static func load(
        _ source: SourceFile, _ shared: SharedSettings?, _ environment: Environment, _ ignoring: Set<String>,
        onlyFinds: Bool = false
    ) -> Loaded {
        let parsed = YAMLParser.parse(source)
        var problems = parsed.problems
        for extra in parsed.documents.dropFirst() {
            problems.append(extra.problem(.wrongType, "the configuration is one document, this is another"))
        }
        let start = SourcePosition(line: 1, column: 1)
        var root =
            parsed.documents.first ?? YAMLNode(.mapping([]), style: .block, source: source, start: start, end: start)
        if root.isNull { root.content = .mapping([]) }
        guard root.kind == .mapping, !problems.hasErrors else {
            if root.kind != .mapping {
                problems.append(
                    root.problem(.wrongType, "the configuration is a mapping of keys", hint: source.formatHint))
            }
            return Loaded(configuration: nil, problems: problems)
        }
        if let shared {
            let text = SourceFile(name: SharedSettings.fileName, text: shared.yaml)
            let parsed = YAMLParser.parse(text)
            problems += parsed.problems
            if let tree = parsed.documents.first { root = root.overlaid(by: tree) }
        }
        var variableProblems: [ConfigProblem] = []
        let variables = environment.variables.filter { !ignoring.contains($0.key) }
        root = EnvironmentOverrides.apply(variables, to: root, &variableProblems)
        if onlyFinds {
            root.content = .mapping((root.entries ?? []).filter { ["node", "cluster"].contains($0.name) })
        } else {
            problems += variableProblems
        }
        root = interpolated(withListener(root), environment, &problems)
        if onlyFinds, ["name", "data_dir"].allSatisfy({ root.at("node", $0)?.isUnresolved != true }) {
            problems.removeAll { $0.code == .notSet || $0.code == .unreadableFile }
            root = root.withoutUnresolved
        }
        var context = ReadContext()
        guard let values = BrokerFields.all.read(root, &context) else {
            return Loaded(
                configuration: nil,
                problems: (problems + context.problems.refusingLiteralSecrets()).sortedByPlace().withoutSecretLines())
        }
        var configuration = BrokerConfiguration(values)
        configuration.shared = shared ?? SharedSettings()
        checkListeners(values[BrokerFields.listeners], environment, &context)
        checkLinks(values[BrokerFields.cluster][BrokerFields.Cluster.tls], environment, &context)
        checkAnonymous(values, &context)
        problems = (problems + context.problems.refusingLiteralSecrets()).sortedByPlace().withoutSecretLines()
        return Loaded(configuration: problems.hasErrors ? nil : configuration, problems: problems)
    }

    /// Where nobody says anything of listeners there is one, which this machine alone reaches.
    private static func withListener(_ root: YAMLNode) -> YAMLNode {
        let listeners = root["listeners"]
        let isSilent = ListenerSettings.Kind.allCases.allSatisfy { kind in
            guard let named = listeners?[kind.rawValue] else { return true }
            return named.isNull || named.entries?.isEmpty == true
        }
        guard isSilent, listeners == nil || listeners?.isNull == true || listeners?.kind == .mapping else {
            return root
        }
        let text = "{default: {bind: \"127.0.0.1:1883\"}}"
        guard let made = YAMLParser.parse(SourceFile(name: "default", text: text, isVariable: true)).documents.first
        else {
            return root
        }
        return Override(path: ["listeners", "tcp"], value: made).applied(to: root)
    }

    /// References replaced; `${node:…}` means what `node.name` says by then.
    private static func interpolated(
        _ root: YAMLNode, _ environment: Environment, _ problems: inout [ConfigProblem]
    ) -> YAMLNode {
        var ignored: [ConfigProblem] = []
        let early = Interpolator(environment: environment)
        let name = root.at("node", "name").flatMap { early.resolve($0, &ignored).text } ?? "sluice@127.0.0.1"
        let host = name.split(separator: "@", maxSplits: 1).last.map(String.init) ?? name
        return Interpolator(environment: environment, node: ["name": name, "host": host]).resolve(root, &problems)
    }

    /// Two listeners on one address, and certificates that are not there.
    private static func checkListeners(
        _ listeners: ConfigValues, _ environment: Environment, _ context: inout ReadContext
    ) {
        typealias Fields = BrokerFields.Listeners
        var taken: [(address: BindAddress, id: String)] = []
        for (kind, field) in Fields.kinds {
            for listener in listeners[field] where listener.value[Fields.enable] {
                let id = "\(kind.rawValue):\(listener.name)"
                let bind = listener.value[Fields.bind]
                if let other = taken.first(where: { $0.address.overlaps(bind) }) {
                    let place = other.address == bind ? "\(bind)" : "\(bind), the other one as \(other.address)"
                    context.report(
                        listener.value.problem(.conflict, "\(id) and \(other.id) both bind \(place)", at: Fields.bind))
                }
                taken.append((bind, id))
                if kind.usesTLS { checkFiles(listener.value[Fields.tlsOptions], environment, &context) }
            }
        }
    }

    /// The files of the links between nodes.
    private static func checkLinks(_ tls: ConfigValues, _ environment: Environment, _ context: inout ReadContext) {
        for field in [BrokerFields.LinkTLS.ca, BrokerFields.LinkTLS.certificate, BrokerFields.LinkTLS.key] {
            if let path = tls[field], environment.readFile(path) == nil {
                context.report(tls.problem(.unreadableFile, "the file \(path) cannot be read", at: field))
            }
        }
    }

    /// A listener that other machines reach accepts anonymous clients only if configured to. [ADR-0007]
    private static func checkAnonymous(_ values: ConfigValues, _ context: inout ReadContext) {
        typealias Fields = BrokerFields.Listeners
        let authenticates = values[BrokerFields.authentication].contains {
            $0.values[BrokerFields.Authentication.enable]
        }
        for (kind, field) in Fields.kinds {
            for listener in values[BrokerFields.listeners][field] where listener.value[Fields.enable] {
                let asks = authenticates && listener.value[Fields.authentication] != .off
                let allows = listener.value[Fields.allowAnonymous] ?? values[BrokerFields.allowAnonymous]
                guard !asks, !allows, !listener.value[Fields.bind].isLoopback else { continue }
                context.report(
                    listener.value.problem(
                        .openListener,
                        "\(kind.rawValue):\(listener.name) listens on \(listener.value[Fields.bind]) and nobody asks its clients "
                            + "who they are",
                        hint: "configure \"authentication\", bind to 127.0.0.1, or write \"allow_anonymous: true\"",
                        at: Fields.bind))
            }
        }
    }

    private static func checkFiles(_ tls: ConfigValues, _ environment: Environment, _ context: inout ReadContext) {
        func check(_ path: String?, _ field: some ConfigField) {
            if let path, environment.readFile(path) == nil {
                context.report(tls.problem(.unreadableFile, "the file \(path) cannot be read", at: field))
            }
        }
        check(tls[BrokerFields.TLS.certificate], BrokerFields.TLS.certificate)
        check(tls[BrokerFields.TLS.key], BrokerFields.TLS.key)
        check(tls[BrokerFields.TLS.ca], BrokerFields.TLS.ca)
        check(tls[BrokerFields.TLS.revocationList], BrokerFields.TLS.revocationList)
        for host in tls[BrokerFields.TLS.serverNames] {
            typealias Fields = BrokerFields.ServerName
            for (path, field) in [
                (host.value[Fields.certificate], Fields.certificate), (host.value[Fields.key], Fields.key),
            ] where environment.readFile(path) == nil {
                context.report(host.value.problem(.unreadableFile, "the file \(path) cannot be read", at: field))
            }
        }
    }
}

extension BrokerFields.Listeners {
    static let kinds: [(ListenerSettings.Kind, Field<[Named<ConfigValues>]>)] = [
        (.tcp, tcp), (.ssl, ssl), (.ws, ws), (.wss, wss),
    ]
}

extension YAMLNode {
    /// The tree without the keys whose references lead nowhere.
    fileprivate var withoutUnresolved: YAMLNode {
        guard let entries else { return self }
        var node = self
        node.content = .mapping(
            entries.filter { !$0.value.isUnresolved }.map { YAMLEntry(key: $0.key, value: $0.value.withoutUnresolved) })
        return node
    }
}
