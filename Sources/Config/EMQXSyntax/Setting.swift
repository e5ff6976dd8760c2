package import ConfigSchema

/// A value of EMQX's configuration or of the output. Mappings keep the order of their keys.
package struct Setting {
    package enum Kind {
        case null, text, list, map
        /// A number or a boolean.
        case word
        /// A text that is written as a literal block.
        case block
        /// `${a.b}` and `${?a.b}`. These and the next two kinds exist only until ``Substitutions`` has run.
        case reference, optionalReference
        /// Items that are joined into one value.
        case concatenation
        /// Items that override each other, the last one on top.
        case layers
    }

    /// What the REST API shows instead of a secret.
    package static let mask = "******"

    package var kind: Kind
    package var text = ""
    package var items: [Setting] = []
    package var place: Place?
    package private(set) var keys: [String] = []
    private var members: [String: Setting] = [:]

    package init(_ kind: Kind, text: String = "", items: [Setting] = [], at place: Place? = nil) {
        self.kind = kind
        self.text = text
        self.items = items
        self.place = place
    }

    package static func text(_ text: String) -> Setting { Setting(.text, text: text) }
    package static func flag(_ value: Bool) -> Setting { Setting(.word, text: "\(value)") }
    package static func list(_ items: [Setting]) -> Setting { Setting(.list, items: items) }

    package static func map(_ pairs: KeyValuePairs<String, Setting?> = [:]) -> Setting {
        var map = Setting(.map)
        for (key, value) in pairs { map[key] = value }
        return map
    }

    /// The value below a path of keys.
    package static func nested(_ path: some BidirectionalCollection<String>, _ value: Setting) -> Setting {
        path.reversed().reduce(value) { inner, key in
            var outer = Setting(.map, at: value.place)
            outer[key] = inner
            return outer
        }
    }

    package var isScalar: Bool { kind == .text || kind == .word || kind == .block }
    package var isUnresolved: Bool { [.reference, .optionalReference, .concatenation, .layers].contains(kind) }
    package var entries: [(key: String, value: Setting)] { keys.compactMap { key in members[key].map { (key, $0) } } }

    /// Null, an empty text or list, or a mapping of such values.
    package var isBlank: Bool { text.isEmpty && items.isEmpty && members.values.allSatisfy(\.isBlank) }
    package var isEnabled: Bool { (self["enable"] ?? self["enabled"])?.text.lowercased() != "false" }
    package var isTrue: Bool { text.lowercased() == "true" }

    /// The items of a list, which HOCON may also write as `{1 = …, 2 = …}` or as a single item.
    package var elements: [Setting] {
        if kind == .list || kind == .null { return items }
        return indexed?.map(\.value) ?? [self]
    }

    private var indexed: [(index: Int, value: Setting)]? {
        let pairs = entries.compactMap { entry in Int(entry.key).map { (index: $0, value: entry.value) } }
        return kind == .map && pairs.count == keys.count ? pairs.sorted { $0.index < $1.index } : nil
    }

    /// A null member counts as absent.
    package subscript(_ key: String) -> Setting? {
        get { members[key].flatMap { $0.kind == .null ? nil : $0 } }
        set {
            guard let newValue else {
                if members.removeValue(forKey: key) != nil { keys.removeAll { $0 == key } }
                return
            }
            if members.updateValue(newValue, forKey: key) == nil { keys.append(key) }
        }
    }

    /// The value at a dotted path of keys.
    package func at(_ path: String) -> Setting? {
        path.split(separator: ".").reduce(Optional(self)) { $0?[String($1)] }
    }

    /// Removes a member and returns it.
    @discardableResult
    package mutating func take(_ key: String) -> Setting? {
        defer { self[key] = nil }
        return self[key]
    }

    /// Nil for a blank value, so that assigning it leaves the key out.
    package var unlessBlank: Setting? { isBlank ? nil : self }

    /// Applies a later definition: mappings merge, a mapping of numbers changes a list's items, other values replace.
    package mutating func merge(_ new: Setting) {
        if new.isUnresolved || isUnresolved && new.kind == .map {
            if kind != .layers { self = Setting(.layers, items: [self], at: new.place) }
            items.append(new)
        } else if kind == .map, self["mechanism"] != nil, new.indexed?.isEmpty == false {
            // `authentication` may be one entry, which variables address as the first.
            self = Setting(.list, items: [self], at: place)
            merge(new)
        } else if kind == .map, new.kind == .map {
            for (key, value) in new.entries {
                if members[key]?.merge(value) == nil { self[key] = value }
            }
        } else if kind == .list, let changes = new.indexed, !changes.isEmpty {
            for (index, value) in changes {
                if index >= 1, index <= items.count { items[index - 1].merge(value) } else { items.append(value) }
            }
        } else if new.text != Self.mask || !isScalar {
            self = new
        }
    }

    /// The same value, with all its parts at one place.
    package func placed(at place: Place) -> Setting {
        var placed = self
        placed.place = place
        placed.items = items.map { $0.placed(at: place) }
        placed.members = members.mapValues { $0.placed(at: place) }
        return placed
    }

    /// Whether this text, or a text below, meets the condition.
    package func containsText(where matches: (String) -> Bool) -> Bool {
        matches(text) || items.contains { $0.containsText(where: matches) }
            || members.values.contains { $0.containsText(where: matches) }
    }

    private static let origin = SourceFile(name: "import", bytes: [])

    /// The value as the declared fields read it.
    package var node: YAMLNode { node(from: Self.origin) }

    /// - Parameter source: what problems with the value name.
    package func node(from source: SourceFile) -> YAMLNode {
        let content: YAMLNode.Content =
            switch kind {
            case .map:
                .mapping(
                    entries.map {
                        YAMLEntry(key: Setting.text($0.key).node(from: source), value: $0.value.node(from: source))
                    })
            case .list: .sequence(items.map { $0.node(from: source) })
            default: .scalar(text)
            }
        let start = SourcePosition(line: 1, column: 1)
        let style: YAMLNode.Style = kind == .word || kind == .null ? .plain : .doubleQuoted
        return YAMLNode(content, style: style, source: source, start: start, end: start)
    }
}
