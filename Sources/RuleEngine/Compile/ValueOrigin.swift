/// Where a value of a statement comes from, as far as the text tells.
package struct ValueOrigin: Sendable {
    package enum Kind: Sendable, Equatable {
        case computed
        /// A numeric literal.
        case number
        /// A column of the event, or a member of one, unchanged.
        case path([String])
        /// A whole row of one of these tables.
        case tableRow(Set<String>)
        case windowStart
        case windowEnd
    }

    /// What a value has to do with binary formats.
    package enum Content: Sendable, Equatable {
        case other
        /// A payload's bytes: the event's, or those that the rule's state has kept of a message.
        case payload(isKept: Bool)
        /// What these keys lead to in a decoded payload.
        case decoded([String])
        /// The result of a function such as `cbor_encode`.
        case encoded
    }

    package var kind = Kind.computed
    package var content = Content.other
    /// The event's columns and the impure functions whose values it is made of. The conditions of a CASE do not count,
    /// since they only choose among its results.
    package var inputs: Set<String> = []
    var isStateful = false
    /// Whether it may have a payload's bytes in it, as `collect(payload)` has.
    var holdsPayload = false

    package static let constant = ValueOrigin()

    static func column(_ name: String) -> ValueOrigin {
        ValueOrigin(
            kind: .path([name]), content: name == "payload" ? .payload(isKept: false) : .other, inputs: [name],
            holdsPayload: name == "payload")
    }

    /// A value that is computed from all of the parts.
    package static func combining(_ parts: [ValueOrigin]) -> ValueOrigin {
        ValueOrigin(
            inputs: Set(parts.flatMap(\.inputs)), isStateful: parts.contains(where: \.isStateful),
            holdsPayload: parts.contains(where: \.holdsPayload))
    }

    /// A value that is one of the choices. Constants among them are fallbacks.
    static func oneOf(_ choices: [ValueOrigin]) -> ValueOrigin {
        var origin = combining(choices)
        let contents = choices.filter { !$0.inputs.isEmpty }.map(\.content)
        if let first = contents.first, contents.allSatisfy({ $0 == first }) { origin.content = first }
        var tables: Set<String> = []
        for choice in choices {
            if case .tableRow(let names) = choice.kind {
                tables.formUnion(names)
            } else if !choice.inputs.isEmpty {
                return origin
            }
        }
        if !tables.isEmpty { origin.kind = .tableRow(tables) }
        return origin
    }

    func with(_ kind: Kind, _ content: Content = .other) -> ValueOrigin {
        ValueOrigin(kind: kind, content: content, inputs: inputs, isStateful: isStateful, holdsPayload: holdsPayload)
    }

    /// For a value that is read out of this one. A payload is decoded for that.
    var part: ValueOrigin {
        var part = self
        if case .payload = content { part.holdsPayload = false }
        return part
    }
}

/// What the names of an expression stand for.
struct NamedOrigins: Sendable {
    /// By name, and then by the keys below it that a field has written.
    private var written: [String: [[String]: ValueOrigin]] = [:]
    /// Whether the other names are the event's columns; else they are undefined.
    private var hasColumns: Bool

    init(hasColumns: Bool) { self.hasColumns = hasColumns }

    mutating func define(_ name: String, _ keys: [String] = [], as origin: ValueOrigin) {
        guard !keys.isEmpty else { return written[name] = [[]: origin] }
        var root = find(name, []).origin
        root.inputs.formUnion(origin.inputs)
        root.content = .other
        root.holdsPayload = root.holdsPayload || origin.holdsPayload
        written[name, default: [:]][[]] = root
        written[name]?[keys] = origin
    }

    /// What `*` does.
    mutating func copy(columns: Set<String>) {
        hasColumns = true
        for name in columns { written[name] = nil }
    }

    /// For keys, where a column wins over a stateful alias of its name.
    var stateless: NamedOrigins {
        var names = self
        names.written = written.filter { $0.value[[]]?.isStateful != true }
        return names
    }

    /// The paths that may hold a payload's bytes, and what they are.
    var payloadPaths: [(keys: [String], content: ValueOrigin.Content)] {
        var names = written
        if hasColumns, names["payload"] == nil { names["payload"] = [[]: .column("payload")] }
        return names.flatMap { name, parts in
            parts.filter(\.value.holdsPayload).map { keys, origin in ([name] + keys, origin.content) }
        }
    }

    /// The longest start of a path that has been written, and the keys after it.
    func find(_ name: String, _ keys: [String]) -> (origin: ValueOrigin, rest: ArraySlice<String>) {
        for length in (0...keys.count).reversed() {
            if let origin = written[name]?[Array(keys[..<length])] { return (origin, keys[length...]) }
        }
        return (hasColumns ? .column(name) : .constant, keys[...])
    }
}
