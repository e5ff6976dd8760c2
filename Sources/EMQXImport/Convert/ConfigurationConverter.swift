import EMQXSyntax

/// Builds `sluice.yaml` from all that ``RuleSetConverter`` has left in the source.
struct ConfigurationConverter {
    private let context: ImportContext
    private let input: EMQXInput

    init(_ context: ImportContext, input: EMQXInput) {
        self.context = context
        self.input = input
    }

    func convert() throws -> OutputFile {
        let zones = applyDefaultZone()
        let hasClients = ["listeners", "authentication"].contains { context.source[$0]?.isBlank == false }
        let sections = SectionConverter(context)
        var result = Setting.map(["node": sections.node()])
        let mqtt = sections.mqtt()
        let authentication = AuthenticationConverter(context).convert()
        let listeners = ListenerConverter(
            context: context, zones: zones, authenticates: authentication.contains(where: \.isEnabled),
            sharedBlockers: mqtt.blockers + unknownAccessControl())
        result["listeners"] = listeners.convert()
        result["authentication"] = Setting.list(authentication).unlessBlank
        result["authorization"] = AuthorizationConverter(context, input: input).convert(addingDefault: hasClients)
        result["mqtt"] = mqtt.value
        result.merge(sections.others())
        for (name, value) in context.source.entries where !value.isBlank {
            context.report.add(name, .leftOut, Alternatives.forRoot(name), at: value.place)
        }
        let text = YAMLWriter.document(result, comment: "Imported from EMQX. `sluice config reference` lists all keys.")
        if let problem = context.load(configuration: text).problems.first(where: { $0.severity == .error }) {
            throw ImportFailure(
                .unwritableOutput, "the converted configuration does not load: \(problem.message)",
                hint: "remove that setting from the input", file: "sluice.yaml")
        }
        return OutputFile(path: "sluice.yaml", bytes: Array(text.utf8), isSecret: false)
    }

    /// Sluice has one zone, so `zones.default` overrides the global settings.
    /// - Returns: all zones.
    private func applyDefaultZone() -> Setting {
        let zones = context.source.take("zones") ?? .map()
        for (name, zone) in context.entries(of: zones, "zones") where !zone.isBlank {
            guard name == "default", zone.kind == .map else {
                let reason = "Sluice has no zones. Put the settings under mqtt, or run a node for each zone."
                context.report.add("zones.\(name)", .leftOut, reason, at: zone.place)
                continue
            }
            context.source.merge(zone)
            context.report.add("zones.default", .changed, "Its settings apply to the whole node.", at: zone.place)
        }
        return zones
    }

    /// Roots that may decide who connects, and that no converter understands.
    private func unknownAccessControl() -> [String] {
        context.source.entries.compactMap { name, value in
            let isAccess =
                ["auth", "acl", "allow_anonymous"].contains { name.lowercased().hasPrefix($0) }
                && name != "authentication" && name != "authorization" && !value.isBlank
            let hasHooks = name == "exhook" && value["servers"]?.elements.contains(where: \.isEnabled) == true
            guard isAccess || hasHooks else { return nil }
            return
                "The setting \(name) may control access and cannot be imported. Replace it, remove it and import again."
        }
    }
}
