package import ConfigSchema
import RuleEngine
import Sinks

/// Reads rule files into checked definitions: roots, defaults, short forms, references, SQL. Pure but for `${file:…}`.
package struct RuleFileLoader {
    private let options: LoadOptions
    private var interpolator: Interpolator
    private let secrets = SecretValues()
    private var result = LoadedRules()
    private var problems: [ConfigProblem] = []
    private var documents: RuleDocuments
    private let dependencies: RuleDependencies
    /// What could be read of rules that have errors: all that is wrong with them is told at once.
    private var incomplete: [RuleDefinition] = []
    private var declaredSources = DeclaredNames([])
    /// The ids that some `dead_letter` names.
    private var deadLetterActions: Set<String> = []
    /// By id, also of the connectors that have errors.
    private var connectorNodes: [String: YAMLNode] = [:]

    /// What references mean while loading.
    package struct LoadOptions: Sendable {
        package var environment: Environment
        package var secrets = SecretSource.placeholders(except: [:])
        /// False while a member lacks feature level 10. It may lead the session log, and so run the rules' state.
        package var hasStateDefaults = true
        /// `name@host`.
        package var nodeName: String
        /// Absolute; what relative paths of file sinks are below. It is looked at, not written to.
        package var dataDirectory: String
        /// Whether objects that hold a secret themselves are taken, as those that the cluster has from an earlier version.
        package var acceptsLiteralSecrets = false
        /// These files come from the data directory, so they may have keys and tables that are refused in a user's file.
        package var storedFiles: Set<String> = []
        /// Who else has an action of that id, where these files can't use it.
        package var actionsElsewhere: [String: String] = [:]
        /// Ids of the actions, and after `source:` of the sources, that other files define and these rules may use.
        package var externalActions: Set<String> = []
        /// Tables that other files define. They take the place of these files' tables of the same name.
        var tables: [String: TableDefinition] = [:]
        /// The active schemas and payload declarations. They take the place of all that these files have.
        var payloads: RulePayloads?
        /// For committed rules, which another owner's schemas must not stop. See ``LoadedRules/missingColumns``.
        var toleratesSchemaChanges = false
        /// The topics of other files' payload declarations, which those of these files must not overlap.
        package var topicsElsewhere = TopicClaims()
        /// For text from the API: it may not read the host's files or environment, and writes only below `files/`.
        package var isRestricted = false

        package init(environment: Environment, nodeName: String = "sluice@127.0.0.1", dataDirectory: String = "/") {
            self.environment = environment
            self.nodeName = nodeName
            self.dataDirectory = dataDirectory
        }

        /// Lets the rules use the tables, schemas and payload declarations of a loaded rule set.
        package mutating func useResources(of definition: RuleSetDefinition) {
            tables = definition.tables
            payloads = RulePayloads(of: definition)
        }

        var node: [String: String] {
            let host = nodeName.split(separator: "@", maxSplits: 1).last.map(String.init) ?? nodeName
            return ["name": nodeName, "host": host]
        }
    }

    package static func load(_ sources: [SourceFile], _ options: LoadOptions) -> LoadedRules {
        var loader = RuleFileLoader(sources, options)
        loader.run()
        return loader.result
    }

    private init(_ sources: [SourceFile], _ options: LoadOptions) {
        self.options = options
        interpolator = Interpolator(environment: options.environment, node: options.node)
        interpolator.secrets = secrets
        interpolator.secretSource = options.secrets
        interpolator.refusesHostReferences = options.isRestricted
        documents = RuleDocuments(sources)
        dependencies = RuleDependencies(
            RuleTables(documents, given: options.tables, storedFiles: options.storedFiles),
            options.payloads ?? RulePayloads(documents, elsewhere: options.topicsElsewhere),
            toleratesSchemaChanges: options.toleratesSchemaChanges)
        problems = documents.problems + dependencies.problems
        problems += documents.renamedKeys.filter { !options.storedFiles.contains($0.file) }
        result.definition.tables = dependencies.tables.definitions
        result.definition.use(dependencies.payloads)
        result.broken = dependencies.broken
        result.files = sources.filter { !AttachedData.isPart($0) }.map(\.name)
        result.testDefaults = documents.testDefaults
    }

    private mutating func run() {
        readVariables()
        result.interpolator = interpolator
        readValidationsAndTransformations()
        let rules = allRules()
        var actions = documents.objects.filter { $0.kind == .action }
        var connectors = documents.objects.filter { $0.kind == .connector }
        let prepared = rules.map { PreparedRule($0, &problems, interpolator, interpolated: interpolated) }
        for rule in prepared {
            actions += rule.actions
            connectors += rule.connectors
        }
        connectors.forEach { readConnector($0) }
        let (declared, declaredConnectors) = (DeclaredNames(actions), DeclaredNames(connectors))
        actions.forEach { readAction($0, declaredConnectors, declared) }
        let sources = documents.objects.filter { $0.kind == .source }
        sources.forEach { readSource($0, declaredConnectors) }
        declaredSources = DeclaredNames(sources)
        prepared.forEach { readRule($0, declared) }
        for rule in prepared where options.isRestricted {
            problems +=
                HostAccess.problems(in: rule.node)
                + rule.items.compactMap(\.when).flatMap { HostAccess.problems(in: $0, key: "when") }
        }
        documents.refused.forEach { lookAt($0, declared) }
        let read = (result.definition.rules + incomplete).flatMap(\.compiled.sources).map { "source:\($0)" }
        problems += UseCheck.unused(
            actions + sources + connectors, used: deadLetterActions.union(prepared.flatMap(\.references) + read))
        problems +=
            RetentionOverlap.problems(in: result.definition.actions) + UseCheck.sharedFiles(result.definition.actions)
        let bridges = BridgePlan(result.definition)
        problems += bridges.problems
        let known = Dictionary(result.definition.actions.map { ($0.id, $0) }) { first, _ in first }
        for rule in result.definition.rules + incomplete {
            let first = problems.count
            problems += TemplateCheck.problems(rule, known)
            problems += JSONTemplateCheck.problems(rule, known)
            problems += BytesInJSONCheck.problems(rule, in: result.definition, known)
            problems += LagDefaultCheck.problems(rule) + StateCheck.problems(rule) + TextKeyCheck.problems(rule)
            let reads =
                PayloadFieldCheck.problems(rule, known) + TableColumnCheck.problems(rule, known)
                + ConstantCommandCheck.problems(rule, in: result.definition)
            problems += reads
            noteMissingColumns(among: reads, of: rule)
            result.warnings.add(Array(problems[first...]), to: rule.id)
        }
        let firstAcrossRules = problems.count
        if let chains = RuleChains(result.definition) {
            problems += SharedKeyCheck.problems(chains) + ChainedWindowCheck.problems(chains)
        }
        problems += RepublishCycle.problems(result.definition, bridges)
        result.warnings.add(Array(problems[firstAcrossRules...]), among: result.definition.rules)
        problems.removeAll(where: secrets.isAboutPlaceholder)
        result.problems = secrets.hidden(in: unique(problems.sortedByPlace())).withoutSecretLines()
        let secretLines = SecretLines(reportedBy: problems)
        result.broken = result.broken.mapValues { secretLines.hidden(in: secrets.hidden(in: $0)) }
        result.warnings.update { [secrets] in
            secretLines.hidden(in: secrets.hidden(in: $0.filter { !secrets.isAboutPlaceholder($0) }))
        }
        result.missingColumns = result.missingColumns.mapValues { secretLines.hidden(in: secrets.hidden(in: $0)) }
    }

    private mutating func noteMissingColumns(among found: [ConfigProblem], of rule: RuleDefinition) {
        let codes = [
            ProblemCode.unknownTableColumn, ProblemCode(.unknownField), ProblemCode(.unknownSchema), .badValue,
        ]
        let missing = found.filter { codes.contains($0.code) }
        if rule.isEnabled, !missing.isEmpty { result.missingColumns["rule:\(rule.id)", default: []] += missing }
    }

    /// A template of a default is found once for each object under which it lies.
    private func unique(_ problems: [ConfigProblem]) -> [ConfigProblem] {
        var seen: Set<String> = []
        return problems.filter { seen.insert($0.headline).inserted }
    }

    private mutating func readVariables() {
        for entry in documents.variables {
            var found: [ConfigProblem] = []
            let value = interpolator.resolve(entry.value, &found)
            problems += found
            interpolator.variableErrors[entry.name] = found.first { $0.severity == .error }
            guard let text = value.text else { continue }
            interpolator.variables[entry.name] = text
            if value.holdsSecret { interpolator.secretVariables.insert(entry.name) }
        }
    }

    private mutating func readValidationsAndTransformations() {
        result.definition.validations = read(.validation, as: ValidationReader.self).compactMap(\.validation)
        let places = TransformationPlace.all(in: documents)
        result.definition.transformationDefinitions = read(.transformation, as: TransformationReader.self).compactMap {
            guard let transformation = $0.transformation, let place = places[transformation.name] else { return nil }
            return TransformationDefinition(transformation: transformation, isEnabled: $0.isEnabled, place: place)
        }.sorted { $0.place < $1.place }
    }

    private mutating func read<Reader: StageReader>(_ kind: ResourceKind, as _: Reader.Type) -> [Reader] {
        let variables = SharedVariables(documents)
        return documents[kind].map { entry in
            let version = documents.version(of: kind, entry.name)
            var reader = Reader(entry, version, variables, dependencies, isRestricted: options.isRestricted)
            if reader.problems.hasErrors, options.payloads != nil {
                // Another owner's version of a schema or table must not take the object away.
                let tables = RuleTables(documents, given: [:], storedFiles: options.storedFiles)
                let own = RuleDependencies(tables, RulePayloads(documents))
                let second = Reader(entry, version, variables, own, isRestricted: options.isRestricted)
                if !second.problems.hasErrors { reader = second }
            }
            problems += reader.problems
            if reader.problems.hasErrors {
                result.broken[kind.id(entry.name)] = reader.problems.filter { $0.severity == .error }
            }
            return reader
        }
    }

    /// The rules as written, and those that the short forms `webhooks` and `archive` make.
    private mutating func allRules() -> [RawObject] {
        var rules: [RawObject] = []
        var keys: [String: YAMLNode] = [:]
        for object in documents.objects where object.type.isEmpty {
            var context = ReadContext(path: object.path)
            defer { problems += context.problems }
            guard let rule = object.kind == .rule ? object : RootSugar.rule(object, &context) else { continue }
            if object.kind != .rule, let taken = keys[rule.name] {
                context.report(
                    object.key.problem(
                        .conflict, "it creates the rule \"\(rule.name)\", which is already defined",
                        hint: "at \(taken.source.name):\(taken.start)"))
            } else {
                keys[rule.name] = rule.key
                rules.append(rule)
            }
        }
        return rules
    }

    /// The object's node with its type's defaults under it and its references replaced; a rule's tests are left as they are.
    private func interpolated(_ object: RawObject, _ problems: inout [ConfigProblem]) -> YAMLNode {
        let node = object.node.isNull ? object.key.made(.mapping([]), style: .block) : object.node
        var defaults = documents.defaults[object.defaultsKey]
        if let copied = defaults, !interpolator.expansion.take(copyOf: copied) {
            problems.append(ExpansionBudget.problem(at: object.key))
            defaults = nil
        }
        let (rest, tests) = node.merged(over: defaults).removing("tests")
        let resolved = interpolator.resolve(rest, &problems)
        return tests.map { resolved.adding("tests", $0) } ?? resolved
    }

    // MARK: Objects

    private mutating func readConnector(_ object: RawObject) {
        guard let fields = SinkRegistry.connector(named: object.type)?.fields else { return }
        var context = ReadContext(path: object.path)
        var missing: [ConfigProblem] = []
        let node = interpolated(object, &missing)
        (object.problems + missing).forEach { context.report($0) }
        if options.isRestricted { HostAccess.problems(in: node).forEach { context.report($0) } }
        connectorNodes[object.id] = node
        let values = fields.read(node, &context)
        judgeSecrets(&context)
        problems += context.problems
        let errors = context.problems.filter { $0.severity == .error }
        guard let values, errors.isEmpty else {
            result.broken["connector:\(object.id)"] = errors
            return
        }
        result.definition.add(
            ConnectorDefinition(
                type: object.type, name: object.name, values: values, origin: DefinitionOrigin(object.key),
                content: DefinitionContent(object.type, node.canonicalJSON)))
    }

    private mutating func readAction(_ object: RawObject, _ connectors: DeclaredNames, _ declared: DeclaredNames) {
        guard let type = SinkRegistry.type(named: object.type) else { return }
        var context = ReadContext(path: object.path)
        var missing: [ConfigProblem] = []
        var node = interpolated(object, &missing)
        defer {
            if result.broken[object.id] != nil {
                result.unavailable.actions.append(
                    UnavailableAction(object, of: type, node: node, connectors: connectorNodes))
            }
        }
        (object.problems + missing).forEach { context.report($0) }
        if options.isRestricted { HostAccess.problems(in: node).forEach { context.report($0) } }
        for (key, columns) in type.conditions {
            node = node.changing(key) { condition in
                FoldedComments.ended(in: condition, &context) {
                    RowCondition.compile($0, ruleID: "", outputs: columns, version: object.version).diagnostics
                }
            }
        }
        let values = type.actionFields.read(node, &context)
        let reference = type.connectorReference(in: node)
        let connector = reference.flatMap { self.connector($0, connectors, &context) }
        let targets = values.map { DeadLetterReader.targets(of: object, $0, declared: declared, &context) } ?? []
        for case .action(let id) in targets { deadLetterActions.insert(id) }
        judgeSecrets(&context)
        problems += context.problems
        var errors = context.problems.filter { $0.severity == .error }
        if errors.isEmpty, connector == nil, let reference {
            errors = result.broken["connector:\(reference.type):\(reference.node.text ?? "")"] ?? []
        }
        guard let values, errors.isEmpty, connector != nil || reference == nil else {
            result.broken[object.id] = errors
            return
        }
        let hasConnector = connector?.values[DeliveryFields.enable] != false || reference?.isEssential == false
        let action = ActionDefinition(
            sinkType: type,
            configuration: SinkConfiguration(
                name: object.name, values: values, connector: connector?.values,
                syntax: TemplateSyntax(version: object.version, names: type.placeholderNames), secrets: secrets),
            connector: connector, owner: object.owner, deadLetterTargets: targets,
            isEnabled: values[DeliveryFields.enable] && hasConnector,
            origin: DefinitionOrigin(object.key),
            // What the connector is counts, not its name: rows follow an action that is renamed together with it, or moved out of its rule.
            content: DefinitionContent(
                object.type, node.removing("connector").0.canonicalJSON, connector?.content.hash ?? "",
                object.version.fingerprint), inlineName: object.inlineName)
        // The data directory itself holds the node's users and settings.
        if options.isRestricted, let path = type.outputPath(action.configuration),
            path.text?.hasPrefix("files/") != true
        {
            let problem = path.problem(
                .badValue, "through the API, the path of \(object.id) must begin with files/",
                hint: "that is a folder in the data directory; for another place, use a rule file on the node")
            problems.append(problem)
            result.broken[object.id] = [problem]
            return
        }
        let unfilled = UnfilledPlaceholderCheck.problems(action)
        let found = unfilled.isEmpty ? type.problems(action.configuration) : unfilled
        guard !found.hasErrors else {
            problems += found
            return result.broken[object.id] = found.filter { $0.severity == .error }
        }
        do {
            _ = try action.sinkDefinition(dataDirectory: options.dataDirectory)
            result.definition.add(action)
            problems += found
        } catch {
            let problem = values.node.problem(.badValue, "\(object.path.joined(separator: ".")): \(error.reason)")
            problems.append(problem)
            result.broken[object.id] = [problem]
        }
    }

    private mutating func readSource(_ object: RawObject, _ connectors: DeclaredNames) {
        guard let type = SourceRegistry.type(named: object.type) else { return }
        var context = ReadContext(path: object.path)
        var missing: [ConfigProblem] = []
        let node = interpolated(object, &missing)
        missing.forEach { context.report($0) }
        let values = type.fields.read(node, &context)
        let reference = type.connectorReference(in: node)
        let connector = reference.flatMap { self.connector($0, connectors, &context) }
        problems += context.problems
        let errors = context.problems.filter { $0.severity == .error }
        guard let values, let connector, errors.isEmpty else {
            let connectorID = "\(object.type):\(reference?.node.text ?? "")"
            result.unavailable.sources["\(object.type):\(object.name)"] = connectorID
            let inherited = result.broken["connector:\(connectorID)"] ?? []
            return result.broken[object.id] = errors.isEmpty ? inherited : errors
        }
        let source = type.init(name: object.name, values, connector: connector.values)
        problems += source.warnings
        result.definition.sources.append(
            SourceDefinition(
                source: source, connectorID: connector.id,
                content: DefinitionContent(node.removing("description").0.canonicalJSON, connector.content.hash)))
    }

    private func judgeSecrets(_ context: inout ReadContext) {
        if !options.acceptsLiteralSecrets { context.refuseLiteralSecrets() }
    }

    /// The connector an action names; a report when nobody defines it, nil as well when it has errors of its own.
    private func connector(_ reference: ConnectorReference, _ connectors: DeclaredNames, _ context: inout ReadContext)
        -> ConnectorDefinition?
    {
        // The action's fields report a name that is not text.
        guard let name = reference.node.text, !name.isEmpty, !reference.node.isNull else { return nil }
        let id = "\(reference.type):\(name)"
        guard !connectors.contains(id) else { return result.definition.connector(id) }
        let near = connectors.nearest(toName: name, type: reference.type).map { "did you mean \"\($0)\"?" }
        context.report(reference.node.problem(.unknownReference, "the connector \"\(id)\" is not defined", hint: near))
        return nil
    }

    private mutating func readRule(_ rule: PreparedRule, _ declared: DeclaredNames) {
        var reader = RuleReader(
            rule, declared: declared, sources: declaredSources, dependencies: dependencies,
            external: options.externalActions,
            elsewhere: options.actionsElsewhere,
            hasStateDefaults: options.hasStateDefaults)
        let definition = reader.read()
        problems += reader.context.problems
        // A missing value comes before the syntax error that its gap causes.
        let errors =
            (rule.problems + reader.context.problems).filter { $0.severity == .error }
            + dependencies.errors(of: .init(rule, definition?.compiled))
        if let definition, errors.isEmpty {
            result.definition.add(definition)
            noteMissingColumns(among: reader.context.problems, of: definition)
            result.warnings.add(rule.problems + reader.context.problems, to: definition.id)
        } else {
            result.broken[rule.object.id] = errors
            if let definition { incomplete.append(definition) }
            if let unavailable = UnavailableRule(rule) { result.unavailable.rules.append(unavailable) }
        }
    }

    /// Says what is wrong with an object that has no name of its own, besides that.
    private mutating func lookAt(_ object: RawObject, _ declared: DeclaredNames) {
        var context = ReadContext(path: object.path)
        switch object.kind {
        case .rule:
            let rule = PreparedRule(object, &problems, interpolator, interpolated: interpolated)
            var reader = RuleReader(rule, declared: declared, sources: declaredSources, dependencies: dependencies)
            _ = reader.read()
            problems += reader.context.problems
        case .connector:
            _ = SinkRegistry.connector(named: object.type)?.fields.read(interpolated(object, &problems), &context)
        case .action:
            _ = SinkRegistry.type(named: object.type)?.actionFields.read(interpolated(object, &problems), &context)
        case .source:
            _ = SourceRegistry.type(named: object.type)?.fields.read(interpolated(object, &problems), &context)
        case .webhook, .archive: _ = RootSugar.rule(object, &context)
        case .transformation: break
        }
        problems += context.problems
    }
}
