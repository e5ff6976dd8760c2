import ConfigSchema
import RuleEngine

/// What a rule remembers between messages: `on_change`, `suppress`, `throttle`. Beyond EMQX.
enum RuleStateFields {
    static let maximumKeys = Field(
        "max_keys", .int(1...10_000_000), hotReload: true,
        doc: "The number of keys beyond which the oldest is evicted. By default only state.max_bytes limits them.")

    enum OnChange {
        static let fields = Field(
            "fields", .list(.nonEmptyString), .required, hotReload: true,
            doc: "Fields of the row; paths such as a.b are allowed.")
        static let key = Field(
            "key", .nonEmptyString, hotReload: true,
            doc: "Template over the row; defaults to the event's topic, or to its client if it has no topic.")
        static let deadband = Field(
            "deadband", .either(.map(band), whenKind: .mapping, or: band), hotReload: true,
            doc:
                "A number changes only if it is further than this from the one that last passed; for all fields, or by field."
        )
        static let all = FieldSet("on_change", [fields, key, deadband, maximumKeys])

        private static var band: FieldType<RowGateSettings.Deadband> {
            .scalar("a number such as 0.5, or a percentage such as 2%", show: \.text) { text, _ in
                let isRelative = text.hasSuffix("%")
                guard let amount = Double(text.dropLast(isRelative ? 1 : 0)), amount >= 0, amount.isFinite else {
                    return nil
                }
                return RowGateSettings.Deadband(amount, isRelative: isRelative)
            }
        }

        /// One for each field; a field that the mapping lacks has 0.
        static func deadbands(_ object: ConfigValues) -> [RowGateSettings.Deadband] {
            switch object[deadband] {
            case .first(let bands):
                object[fields].map { name in bands.first { $0.name == name }?.value ?? .init(0, isRelative: false) }
            case .second(let band): object[fields].map { _ in band }
            case nil: []
            }
        }
    }

    enum Suppress {
        static let key = Field(
            "key", .nonEmptyString, hotReload: true,
            doc: "Template over the row; defaults to the event's topic, or to its client if it has no topic.")
        static let window = Field(
            "for", .duration(.milliseconds(1) ... .seconds(366 * 86_400)), .required, hotReload: true,
            doc: "How long other rows with the same key are held back after a row passes.")
        static let all = FieldSet("suppress", [key, window, maximumKeys])
    }

    enum Throttle {
        static let key = Field(
            "key", .nonEmptyString, hotReload: true,
            doc: "Template over the row; defaults to the event's topic, or to its client if it has no topic.")
        static let rate = Field(
            "rate", .rate, .required, hotReload: true, doc: "Such as 10/s: up to 10 at once, 10 a second on average.")
        static let all = FieldSet("throttle", [key, rate, maximumKeys])
    }

    static func filters(_ values: ConfigValues, version: RuleVersion, isLocal: Bool) -> RowGateSettings {
        var settings = RowGateSettings()
        settings.version = version
        settings.sample = values[RuleFields.sample]
        // Stored filters are limited in bytes. A node's tables are limited in keys, so `max_bytes` is converted to a count.
        let state = values[RuleFields.state] ?? .defaults
        let limit = isLocal ? state[StatefulFields.maxBytes].bytes / RowGateSettings.bytesPerKey : Int.max
        switch values[RuleFields.onChange] {
        case .first(let object):
            var option = RowGateSettings.OnChange(fields: object[OnChange.fields], key: object[OnChange.key])
            option.maximumKeys = object[maximumKeys] ?? limit
            option.deadbands = OnChange.deadbands(object)
            settings.onChange = option
        case .second(let fields):
            settings.onChange = fields.isEmpty ? nil : .init(fields: fields)
            settings.onChange?.maximumKeys = limit
        case nil: break
        }
        if let object = values[RuleFields.suppress] {
            var option = RowGateSettings.Suppress(
                key: object[Suppress.key], window: object[Suppress.window].wholeNanoseconds)
            option.maximumKeys = object[maximumKeys] ?? limit
            settings.suppress = option
        }
        if let object = values[RuleFields.throttle], let rate = object[Throttle.rate].finite {
            var option = RowGateSettings.Throttle(
                key: object[Throttle.key], count: rate.count, per: rate.per.wholeNanoseconds)
            option.maximumKeys = object[maximumKeys] ?? limit
            settings.throttle = option
        }
        return settings
    }

    /// The scalars that hold templates, and those that name members of the row.
    static func references(_ values: ConfigValues) -> (templates: [YAMLNode], members: [YAMLNode]) {
        var templates: [YAMLNode?] = [
            values[RuleFields.suppress]?.node(Suppress.key), values[RuleFields.throttle]?.node(Throttle.key),
            values[RuleFields.silent]?.node(StatefulFields.key), values[RuleFields.sustained]?.node(StatefulFields.key),
        ]
        var members: YAMLNode?
        switch values[RuleFields.onChange] {
        case .first(let object):
            templates.append(object.node(OnChange.key))
            members = object.node(OnChange.fields)
        case .second: members = values.node(RuleFields.onChange)
        case nil: break
        }
        return (templates.compactMap { $0 }, members.map { $0.items ?? [$0] } ?? [])
    }
}
