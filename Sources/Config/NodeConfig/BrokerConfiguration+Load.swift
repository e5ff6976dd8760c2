package import Access
package import ConfigSchema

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
    ///   - shared: what is set for all nodes; nil for what the data directory has of it, as far as it goes with
    ///     the file.
    package static func load(
        file: String?, environment: Environment, shared: SharedSettings? = nil,
        catalogue: AccessCatalogue
    ) -> Loaded {
        let schema = (fields: fields(catalogue), catalogue: catalogue)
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
        let own = load(source, nil, environment, schema)
        if let shared { return shared.values.isEmpty ? own : load(source, shared, environment, schema) }
        guard let directory = own.configuration?.node.dataDirectory else { return own }
        let path = directory + "/" + SharedSettings.fileName
        guard let bytes = environment.readFile(path) else { return own }
        let parsed = YAMLParser.parse(SourceFile(name: path, bytes: bytes))
        guard !parsed.problems.hasErrors, let tree = parsed.documents.first else {
            return Loaded(configuration: nil, problems: own.problems + parsed.problems)
        }
        // The file may have changed since: what does not go with it is left out.
        let (valid, left) = SharedSettings(tree).validPart {
            load(source, $0, environment, schema).problems.filter { $0.severity == .error }
        }
        var loaded = valid.values.isEmpty ? own : load(source, valid, environment, schema)
        loaded.problems += left.map { problem in
            var problem = problem
            problem.severity = .warning
            problem.message += "; it is set for all nodes and ignored on this node"
            return problem
        }
        return loaded
    }

    /// Reads what is needed to find a node and its files: the keys of `node` and `cluster`. The others may be wrong, and secrets may be
    /// where only the node itself gets at them.
    package static func find(file: String?, environment: Environment, catalogue: AccessCatalogue) -> Loaded {
        var source = SourceFile(name: "configuration", bytes: [])
        if let file {
            guard let bytes = environment.readFile(file) else {
                return load(file: file, environment: environment, catalogue: catalogue)
            }
            source = SourceFile(name: file, bytes: bytes)
        }
        return load(source, nil, environment, (fields(catalogue), catalogue), onlyFinds: true)
    }

    /// What is wrong with a part of a configuration by itself, where it stands. It may have dotted names.
    package static func problems(in part: YAMLNode, catalogue: AccessCatalogue) -> [ConfigProblem] {
        var context = ReadContext()
        _ = fields(catalogue).read(part.unfolded, &context)
        return context.problems.filter { $0.severity == .error }
    }

    private static func load(
        _ source: SourceFile, _ shared: SharedSettings?, _ environment: Environment,
        _ schema: (fields: FieldSet, catalogue: AccessCatalogue), onlyFinds: Bool = false
    ) -> Loaded {
        let parsed = YAMLParser.parse(source)
        var problems = parsed.problems
        for extra in parsed.documents.dropFirst() {
            problems.append(extra.problem(.wrongType, "the configuration must be a single YAML document"))
        }
        let start = SourcePosition(line: 1, column: 1)
        var root =
            parsed.documents.first ?? YAMLNode(.mapping([]), style: .block, source: source, start: start, end: start)
        if root.isNull { root.content = .mapping([]) }
        guard root.kind == .mapping, !problems.hasErrors else {
            if root.kind != .mapping {
                problems.append(
                    root.problem(.wrongType, "the configuration must be a mapping of keys", hint: source.formatHint))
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
        root = EnvironmentOverrides.apply(environment.variables, to: root, fields: schema.fields, &variableProblems)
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
        guard let values = schema.fields.read(root, &context) else {
            return Loaded(
                configuration: nil,
                problems: (problems + context.problems.refusingLiteralSecrets()).sortedByPlace().withoutSecretLines())
        }
        let keys = KeySection(values)
        var configuration = BrokerConfiguration(keys, catalogue: schema.catalogue)
        configuration.shared = shared ?? SharedSettings()
        configuration.isFromInit = source.bytes.starts(with: setupMark.utf8)
        configuration.checkAddresses(&context)
        for file in keys.files where environment.readFile(file.path) == nil {
            context.report(file.node.problem(.unreadableFile, "the file \(file.path) cannot be read"))
        }
        configuration.checkLogins(environment, &context)
        configuration.checkNames(in: root, environment, &context)
        if configuration.access.authorization.deniesAllByDefault, !configuration.access.grantsRules,
            let node = root["authorization"]
        {
            context.report(
                node.problem(
                    .missingKey,
                    "authorization has no sources and no_match is deny, so only superusers may publish or subscribe",
                    severity: .warning, hint: "add a source, or set authorization.no_match to allow", showsSource: false
                ))
        }
        problems = (problems + context.problems.refusingLiteralSecrets()).sortedByPlace().withoutSecretLines()
        return Loaded(configuration: problems.hasErrors ? nil : configuration, problems: problems)
    }

    /// Where nobody says anything of listeners there is one, which this machine alone reaches.
    private static func withListener(_ root: YAMLNode) -> YAMLNode {
        let listeners = root["listeners"]
        let isSilent = ListenerOptions.Kind.allCases.allSatisfy { kind in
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

    /// Reports two listeners on one address.
    private func checkAddresses(_ context: inout ReadContext) {
        for (index, listener) in listeners.enumerated() {
            let bind = listener.bind
            guard let other = listeners[..<index].first(where: listener.conflicts),
                let node = listener.bindNode
            else { continue }
            let place = other.bind == bind ? "\(bind)" : "\(bind), the second as \(other.bind)"
            context.report(node.problem(.conflict, "\(listener.id) and \(other.id) both bind \(place)"))
        }
    }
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
