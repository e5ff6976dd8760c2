package import Buffers

/// What filters know of a row: digests of its keys, and of the fields that may change.
package struct GateKeys: BitwiseCopyable {
    package var change = KeyDigest.zero
    package var values: UInt64 = 0
    package var window = KeyDigest.zero
    package var token = KeyDigest.zero
}

/// Makes ``GateKeys``.
package struct GateDigests: Sendable {
    private enum ChangeField: Sendable {
        case member([UInt8])
        case path(Template)
    }

    /// Nil without `on_change`.
    private let fields: [ChangeField]?
    private let changeKey: Template?
    private let windowKey: Template?
    private let tokenKey: Template?
    private let hasWindow: Bool
    private let hasTokens: Bool

    package init(_ settings: RowGateSettings) {
        func template(_ key: String?) -> Template? {
            key.map { Template.compile(key: $0, version: settings.version) }
        }
        fields = settings.onChange?.fields.map { name in
            name.contains(".") ? .path(Template.compile(key: "${\(name)}")) : .member(Array(name.utf8))
        }
        changeKey = template(settings.onChange?.key)
        windowKey = template(settings.suppress?.key)
        tokenKey = template(settings.throttle?.key)
        hasWindow = settings.suppress != nil
        hasTokens = settings.throttle != nil
    }

    /// - Parameter defaultKey: for a filter without a key.
    /// - Throws: what rendering a key raises, and for a bit string among the fields of `on_change`.
    package func keys(row: Value, defaultKey: Bytes, seed: DigestSeed, context: TemplateContext) throws(EvaluationError)
        -> GateKeys
    {
        var keys = GateKeys()
        if let fields {
            keys.change = seed.digest(try changeKey?.bytes(row: row, context: context) ?? defaultKey)
            keys.values = seed.digest(try text(of: fields, row, context)).first
        }
        if hasWindow { keys.window = seed.digest(try windowKey?.bytes(row: row, context: context) ?? defaultKey) }
        if hasTokens { keys.token = seed.digest(try tokenKey?.bytes(row: row, context: context) ?? defaultKey) }
        return keys
    }

    /// The values of the fields of `on_change`, in the context's arena.
    package func values(of row: Value, context: TemplateContext) throws(EvaluationError) -> UnsafeMutableBufferPointer<
        Value
    > {
        let values = try context.arena.allocate(Value.self, count: fields?.count ?? 0)
        for (index, field) in (fields ?? []).enumerated() { values[index] = try value(of: field, row, context) }
        return values
    }

    private func value(of field: ChangeField, _ row: Value, _ context: TemplateContext) throws(EvaluationError) -> Value
    {
        switch field {
        case .member(let name): name.withUnsafeBytes { row.member($0) }
        case .path(let template): try template.value(row: row, context: context)
        }
    }

    private func text(of fields: [ChangeField], _ row: Value, _ context: TemplateContext) throws(EvaluationError)
        -> Bytes
    {
        let output = context.scratch
        output.removeAll()
        for field in fields {
            let value = try value(of: field, row, context)
            // `undefined` and the text of that name are two values.
            try context.arena.appendJSON(value, to: output)
            output.append(value.isUndefined ? UInt8(ascii: ";") : UInt8(ascii: ","))
        }
        return output.bytes
    }
}
