import ConfigSchema
import EMQXSyntax

/// Builds `sluice.yaml` from all that ``RuleSetConverter`` has left in the source.
struct ConfigurationConverter {
    private let context: ImportContext
    private let allowsAnonymous: Bool

    /// `sluice config show` lists all.
    private static let maxWarnings = 10

    init(_ context: ImportContext, allowsAnonymous: Bool) {
        self.allowsAnonymous = allowsAnonymous
        self.context = context
    }

    private var input: EMQXInput { context.input }

    func convert() throws -> OutputFile {
        let zones = applyDefaultZone()
        UnusedRoots.findPlugins(context)
        let hasClients =
            input.hasConfigurationFile
            || ["listeners", "authentication"].contains { context.source[$0]?.isBlank == false }
        let sections = SectionConverter(context)
        var result = ClusterConverter(context).convert()
        let rates = RateLimits(takingFrom: context)
        let mqtt = sections.mqtt()
        let authenticators = AuthenticationConverter(context)
        let authentication = authenticators.convertRoot(allowsAnonymous: allowsAnonymous)
        let authenticates = authentication.contains(where: \.isEnabled)
        let isOpen = authenticates || allowsAnonymous
        let listeners = ListenerConverter(
            context: context, zones: zones, rates: rates, authenticators: authenticators, authenticates: authenticates,
            defaults: !input.hasConfigurationFile ? .unknown : isOpen ? .open : .loopback,
            allowsAnonymous: allowsAnonymous, ports: input.ports,
            sharedBlockers: mqtt.blockers + UnusedRoots.accessBlockers(context),
            certificateBlockers: mqtt.certificateBlockers)
        result["listeners"] = listeners.convert()
        result["authentication"] = Setting.list(authentication).unlessBlank
        result["authorization"] = AuthorizationConverter(context).convert(addingDefault: hasClients)
        let seed = SeedConverter(context: context)
        if let table = input.tables[MnesiaTable.users] { try seed.addUsers(of: table, owner: context.builtInUsers) }
        if let table = input.tables[MnesiaTable.accessRules] { try seed.addRules(of: table) }
        // Seeded rules would get an authorizer that EMQX did not have.
        if context.seeds["acl"] != nil, var authorization = result["authorization"] {
            let sources = authorization["sources"]?.items ?? []
            if !sources.contains(where: { $0["type"]?.text == "built_in_database" }) {
                let disabled = Setting.map(["type": .text("built_in_database"), "enable": .flag(false)])
                authorization["sources"] = .list(sources + [disabled])
                result["authorization"] = authorization
            }
        }
        try BanConverter(context: context).convert()
        if context.isEditable { EditableChains(context).move(from: &result) }
        result["mqtt"] = mqtt.value
        result.merge(try APIConverter(context).convert(defaults: listeners.defaults, taken: Self.addresses(of: result)))
        result["seed"] = context.seeds.unlessBlank
        result.merge(sections.others(hasAPI: result.at("dashboard.listeners") != nil))
        acceptUnverifiedNames(in: &result)
        UnusedRoots.report(context)
        reportUnpublishedPorts(of: result)
        let text = YAMLWriter.document(result, comment: "Imported from EMQX. `sluice config reference` lists all keys.")
        let loaded = context.load(configuration: text)
        if let problem = loaded.problems.first(where: { $0.severity == .error }) {
            throw ImportFailure(
                .unwritableOutput, "the converted configuration does not load: \(problem.message)",
                hint: "remove that setting from the input", file: "sluice.yaml")
        }
        context.report.report.hasListener = loaded.configuration?.listeners.isEmpty == false
        let warnings = loaded.configuration?.identityWarnings(in: context.environment(adding: [])) ?? []
        context.report.report.warnings += warnings.prefix(Self.maxWarnings).map { "warning: \($0)" }
        return OutputFile(path: "sluice.yaml", bytes: Array(text.utf8), isSecret: false)
    }

    /// EMQX accepts access rules that trust an unverified name. Its scripts may also add them later through the API.
    private func acceptUnverifiedNames(in result: inout Setting) {
        let types = result.at("authorization.sources")?.items.filter(\.isEnabled).map { $0["type"]?.text } ?? []
        let isEditable = context.isEditable && result["authorization"] != nil || types.contains("built_in_database")
        let problems = context.load(configuration: YAMLWriter.document(result)).problems
        guard isEditable || problems.contains(where: { $0.code == .unverifiedName }) else { return }
        result["allow_unverified_names"] = .flag(true)
        context.report.add([.unverifiedNames], to: "authorization")
    }

    /// Those of the enabled listeners, MQTT and API.
    private static func addresses(of result: Setting) -> [BindAddress] {
        let groups = (result["listeners"]?.entries.map(\.value) ?? []) + [result["dashboard"]?["listeners"] ?? .map()]
        return groups.flatMap(\.entries).filter(\.value.isEnabled).compactMap {
            $0.value["bind"].flatMap { BindAddress($0.text) }
        }
    }

    private func reportUnpublishedPorts(of result: Setting) {
        guard let ports = input.ports else { return }
        let hidden = Self.addresses(of: result).filter(ports.hides).map(\.description)
        guard !hidden.isEmpty else { return }
        context.report.report.notices.append(
            "Compose does not publish \(hidden.joined(separator: ", ")) to other machines. If Sluice runs outside that container network, bind them to loopback."
        )
    }

    /// Sluice has one zone, so `zones.default` overrides the global settings.
    /// - Returns: all zones.
    private func applyDefaultZone() -> Setting {
        let zones = context.source.take("zones") ?? .map()
        for (name, zone) in context.entries(of: zones, "zones") where !zone.isBlank {
            guard name == "default", zone.kind == .map else {
                let isUsed = context.source["listeners"]?.entries.contains {
                    $0.value.entries.contains { $0.value["zone"]?.text == name }
                }
                let reason = "Sluice has no zones. Put the settings under mqtt, or run a node for each zone."
                context.report.add(
                    "zones.\(name)", isUsed == true ? .leftOut : .changed,
                    isUsed == true ? reason : "No listener uses it.", at: zone.place)
                continue
            }
            context.source.merge(zone)
            context.report.add("zones.default", .changed, "Its settings apply to the whole node.", at: zone.place)
        }
        return zones
    }
}
