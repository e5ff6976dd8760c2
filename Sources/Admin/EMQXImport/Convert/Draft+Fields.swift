import AccessBackends
import ConfigSchema
import EMQXSyntax
import NodeConfig
import TLS

extension Draft {
    /// The keys that Sluice declares, without those at their defaults, and with secrets and certificates moved to files.
    func convert(_ source: Setting, by fields: FieldSet, _ policy: KeyPolicy, below prefix: String = "") -> Setting {
        var result = Setting.map()
        guard source.kind == .map else {
            if !source.isBlank { blockers.append("It must be a mapping.") }
            return result
        }
        for (key, value) in source.entries where value.kind != .null {
            result[key] = convert(value, at: prefix + key, fields.field(named: key), policy)
        }
        return result
    }

    private func convert(_ value: Setting, at path: String, _ field: (any ConfigField)?, _ policy: KeyPolicy)
        -> Setting?
    {
        if let nested = field?.nested, value.kind == .map {
            let inner = convert(value, by: nested, policy, below: path + ".")
            if let role = Self.tlsRoles[field?.name ?? ""], blockers.isEmpty,
                let problem = TLSCheck(context: context).problem(of: value, role)
            {
                blockers.append(problem)
            }
            return inner.keys.isEmpty ? nil : inner
        }
        guard let field else { return refuse(value, at: path, "Sluice has no key \(path).", policy) }
        var reading = ReadContext(path: [path])
        let read = field.read(value.node, &reading)
        if let problem = reading.problems.first(where: { $0.severity == .error }) {
            if let duration = Self.asDuration(value, unit: "ms"), Self.accepts(field, duration) {
                return convert(duration, at: path, field, policy)
            }
            let reason = field is UnsupportedField ? "Sluice does not support \(path)." : "The key \(problem.message)."
            return refuse(value, at: path, reason, policy)
        }
        if field is UnsupportedField { return nil }
        if !Self.explicitKeys.contains(path), Self.isDefault(read, of: field) {
            return keepsForm && value.isScalar && !value.isBlank && !field.isSecret ? value : nil
        }
        guard field.noEffect == nil else {
            keysWithoutEffect.append(path)
            return nil
        }
        guard field.isSecret || !value.containsText(where: Self.hasLoadTimeReference) else {
            return refuse(
                value, at: path, "The key \(path) holds text such as ${env:…}, which Sluice would expand.", policy)
        }
        return externalize(value, field, at: path)
    }

    /// These keys are written even at Sluice's default, so that the output shows what EMQX did.
    private static let explicitKeys: Set = [
        "no_match", "match_dollar", "ssl.enable", "ssl_options.fail_if_no_peer_cert", "enable_basic_auth", "proto_ver",
    ]

    /// By the key of a TLS section.
    private static let tlsRoles: [String: TLSSettings.Role] = ["ssl_options": .server, "ssl": .client]

    /// EMQX takes a bare number for a duration, in milliseconds for most keys. Nil for any other value.
    static func asDuration(_ value: Setting?, unit: String) -> Setting? {
        guard let value, value.isScalar, UInt64(value.text) != nil else { return nil }
        return Setting(.text, text: value.text + unit, at: value.place)
    }

    private static func accepts(_ field: any ConfigField, _ value: Setting) -> Bool {
        var reading = ReadContext()
        _ = field.read(value.node, &reading)
        return !reading.problems.contains { $0.severity == .error }
    }

    private func refuse(_ value: Setting, at path: String, _ reason: String, _ policy: KeyPolicy) -> Setting? {
        if value.isBlank { return nil }
        let advice = Alternatives.forKey(path).map { " \($0)" } ?? ""
        if policy.hasNoEffect(value, at: path) {
            keysWithoutEffect.append(path)
        } else if policy.isOptional(path) {
            omit(path, reason + advice, at: value.place)
        } else {
            blockers.append(reason + advice)
        }
        return nil
    }

    /// Compares values as the field reads them, so that `7200s` equals `2h`.
    private static func isDefault(_ value: (any Sendable)?, of field: any ConfigField) -> Bool {
        guard let value, let text = field.defaultText else { return false }
        if "\(value)" == text { return true }
        var reading = ReadContext()
        let node = YAMLParser.parse(SourceFile(name: "default", text: text)).documents.first
        return node.flatMap { field.read($0, &reading) }.map { "\($0)" == "\(value)" } ?? false
    }

    static func hasLoadTimeReference(_ text: String) -> Bool {
        text.utf8.contains(UInt8(ascii: "$"))
            && ["env", "file", "secret", "var", "node"].contains { text.contains("${\($0):") }
    }
}

/// The declared keys of `sluice.yaml`, regrouped from the reference's rows.
enum ConfigurationFields {
    private static let sections = ConfigReference(catalogue: .full).sections

    /// - Parameter path: such as `mqtt`, `listeners.tcp` or `auto_subscribe.topics`.
    static func below(_ path: String) -> FieldSet {
        let rows = sections.flatMap(\.rows)
        return rows.first { $0.path == path }?.field.nested ?? group(rows, below: path)
    }

    /// The keys of one kind of list entry; nil if Sluice lacks that kind.
    static func variant(_ title: String, of path: String) -> FieldSet? {
        sections.first { $0.title == "\(path): \(title)" }.map { group($0.rows, below: path + "[]") }
    }

    private static func group(_ rows: [ConfigReference.Row], below path: String) -> FieldSet {
        let rows = rows.filter { $0.path.hasPrefix(path + ".") }
        var fields: [any ConfigField] = []
        for row in rows {
            let name = String(row.path.dropFirst(path.count + 1).prefix { $0 != "." && $0 != "[" })
            guard !fields.contains(where: { $0.name == name }) else { continue }
            let own = "\(path).\(name)"
            fields.append(row.path == own ? row.field : Field(group: name, group(rows, below: own), doc: ""))
        }
        return FieldSet(path, fields)
    }
}
