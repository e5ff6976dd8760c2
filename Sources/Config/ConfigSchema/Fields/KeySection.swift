/// One mapping of the node's configuration, in which a settings type's initializer declares its keys:
///
/// ```swift
/// init(_ keys: KeySection) {
///     maxInflight = keys.declare("max_inflight", .int(1...65535), default: 128, live: true, doc: "…")
/// }
/// ```
///
/// The initializer runs in two modes. Without values, each declaration returns its default and is collected into the
/// ``FieldSet`` that parsing, `conf show` and the reference use. With validated values, it returns the configured value.
/// An initializer must therefore declare the same keys whatever their values are. Keys are shown in declaration order.
package final class KeySection {
    /// A configured path, and the place at which to report that it cannot be read.
    package struct FileReference {
        package let path: String
        package let node: YAMLNode
    }

    private enum Entry {
        case field(any ConfigField)
        case group(name: String, doc: String, KeySection)
    }

    /// Nil while the declarations are collected.
    package let values: ConfigValues?
    private var entries: [Entry] = []
    private var emqxNames: [String: EMQXName] = [:]
    private var validation: @Sendable (ConfigValues, inout ReadContext) -> Void = { _, _ in }
    private var conversion: @Sendable (inout ConfigValues, inout ReadContext) -> Void = { _, _ in }
    private var children: [KeySection] = []
    private var ownFiles: [FileReference] = []

    package init(_ values: ConfigValues? = nil) { self.values = values }

    /// The fields that an initializer declares.
    package static func fields<Settings>(_ name: String, of declare: (KeySection) -> Settings) -> FieldSet {
        let keys = KeySection()
        _ = declare(keys)
        return keys.fieldSet(name)
    }

    /// The files named here and in the mappings below.
    package var files: [FileReference] { ownFiles + children.flatMap(\.files) }

    /// Whether the file or a variable sets the key.
    package func isSet(_ name: String) -> Bool { values?.nodes[name] != nil }

    // MARK: Values

    /// A key with a default.
    /// - Parameter live: whether a running node applies a change by `conf set`. Only ``MQTTZone`` is passed on to it.
    package func declare<Value>(
        _ name: String, _ type: FieldType<Value>, default value: Value, live: Bool = false, emqx: EMQXName = .same,
        doc: String
    ) -> Value {
        declare(Field(name, type, default: value, hotReload: live, doc: doc), emqx: emqx)
    }

    /// A key that may be absent.
    package func declare<Value>(_ name: String, _ type: FieldType<Value>, emqx: EMQXName = .same, doc: String) -> Value?
    {
        declare(Field<Value?>(name, type, doc: doc), emqx: emqx)
    }

    /// A required text.
    package func declare(
        _ name: String, _ type: FieldType<String>, _: Field<String>.Required, emqx: EMQXName = .same, doc: String
    ) -> String {
        declare(Field(name, type, .required, doc: doc), placeholder: "", emqx: emqx)
    }

    /// A key that a ``check(_:)`` refers to.
    /// - Parameter placeholder: stands for a required key's value while the declarations are collected.
    package func declare<Value>(_ field: Field<Value>, placeholder: Value? = nil, emqx: EMQXName = .same) -> Value {
        if let values { return values[field] }
        add(field, emqx)
        guard let value = field.fallback ?? placeholder else {
            preconditionFailure("The required key \(field.name) is declared with a placeholder.")
        }
        return value
    }

    /// A key that names a file, which must be readable when the configuration is loaded.
    package func file<Value>(_ field: Field<Value>, placeholder: Value? = nil, emqx: EMQXName = .same) -> Value {
        if let path = values?.storage[field.name] as? String, let node = values?.node(field) {
            ownFiles.append(FileReference(path: path, node: node))
        }
        return declare(field, placeholder: placeholder, emqx: emqx)
    }

    /// Keys that no property holds: unsupported, ignored and converted ones.
    package func accept(_ fields: any ConfigField...) {
        for field in fields { add(field, .same) }
    }

    /// Tells the reference that EMQX 5.8 lacks these keys, which have been accepted before.
    package func markAbsentInEMQX(_ names: String...) {
        for name in names { emqxNames[name] = .absent }
    }

    // MARK: Nested mappings

    /// A mapping whose keys have their defaults when it is absent.
    package func group(_ name: String, doc: String) -> KeySection {
        let group = child(values?.storage[name] as? ConfigValues)
        entries.append(.group(name: name, doc: doc, group))
        return group
    }

    /// A mapping that may be absent.
    package func optionalGroup<Settings>(_ name: String, doc: String, of declare: (KeySection) -> Settings) -> Settings?
    {
        if let values { return (values.storage[name] as? ConfigValues).map { declare(child($0)) } }
        add(Field<ConfigValues?>(name, .object(Self.fields(name, of: declare)), doc: doc), .same)
        return nil
    }

    /// A list of mappings, empty by default.
    package func list<Settings>(_ name: String, doc: String, of declare: (KeySection) -> Settings) -> [Settings] {
        if let values { return (values.storage[name] as? [ConfigValues] ?? []).map { declare(child($0)) } }
        add(Field<[ConfigValues]>(name, .list(.object(Self.fields(name, of: declare))), default: [], doc: doc), .same)
        return []
    }

    /// Mappings under names that the user chooses, none by default.
    /// - Parameter isDisabled: such an entry is left out, and needs no required keys.
    package func map<Settings>(
        _ name: String, emqx: EMQXName = .same, doc: String,
        skipping isDisabled: @escaping @Sendable (ConfigValues) -> Bool = { _ in false },
        of declare: (String, KeySection) -> Settings
    ) -> [Settings] {
        if let values {
            let entries = values.storage[name] as? [Named<ConfigValues>] ?? []
            return entries.filter { !isDisabled($0.value) }.map { declare($0.name, child($0.value)) }
        }
        let fields = Self.fields(name) { declare("", $0) }.unread(where: isDisabled)
        add(Field<[Named<ConfigValues>]>(name, .map(.object(fields)), default: [], doc: doc), emqx)
        return []
    }

    // MARK: Several keys

    /// Sets the mapping's one check over several keys. It runs when each key alone is valid.
    package func check(_ body: @escaping @Sendable (ConfigValues, inout ReadContext) -> Void) { validation = body }

    /// Sets the mapping's one conversion of older keys into current ones. It runs before the check.
    package func convert(_ body: @escaping @Sendable (inout ConfigValues, inout ReadContext) -> Void) {
        conversion = body
    }

    private func add(_ field: any ConfigField, _ emqx: EMQXName) {
        entries.append(.field(field))
        emqxNames[field.name] = emqx
    }

    private func child(_ values: ConfigValues?) -> KeySection {
        let child = KeySection(values)
        children.append(child)
        return child
    }

    private func fieldSet(_ name: String) -> FieldSet {
        let fields = entries.map { entry -> any ConfigField in
            switch entry {
            case .field(let field): field
            case .group(let name, let doc, let keys): Field(group: name, keys.fieldSet(name), doc: doc)
            }
        }
        var set = FieldSet(name, fields, check: validation).converting(conversion)
        set.emqxNames = emqxNames
        return set
    }
}

/// EMQX's name of a key, for the reference.
package enum EMQXName: Sendable {
    case same
    /// EMQX 5.8 has no such key.
    case absent
    case other(String)
}
