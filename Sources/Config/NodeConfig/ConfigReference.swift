package import Access
package import ConfigSchema

/// The declared keys of the configuration, by section.
package struct ConfigReference: Sendable {
    /// A key as the page shows it.
    package struct Row: Sendable {
        /// From the root: `listeners.tcp.<name>.bind`, `rewrite[].re`.
        package let path: String
        package let field: any ConfigField
        let emqxName: EMQXName
    }

    /// A heading and the keys below it.
    package struct Section: Sendable {
        package let title: String
        package let doc: String
        package let rows: [Row]
    }

    /// A root key. The entries of some have a type, which decides their keys.
    struct Chapter: Sendable {
        let section: Section
        /// The path of an entry, and its keys by type.
        var entry = ""
        var types: [(name: String, path: String, section: Section)] = []
    }

    let chapters: [Chapter]
    /// EMQX's other features, whose roots are answered with "not supported yet".
    let unsupportedRoots: [String]

    /// One for each root, and one for each type of listener, authenticator and source.
    package var sections: [Section] { chapters.flatMap { [$0.section] + $0.types.map(\.section) } }

    package init(catalogue: AccessCatalogue) {
        let roots = BrokerConfiguration.fields(catalogue)
        chapters = roots.fields.filter { !($0 is UnsupportedField) }.map {
            Self.chapter($0, roots.emqxNames[$0.name], catalogue)
        }
        unsupportedRoots = roots.fields.filter { $0 is UnsupportedField }.map(\.name)
    }

    private static func chapter(_ root: any ConfigField, _ emqxName: EMQXName?, _ catalogue: AccessCatalogue) -> Chapter
    {
        guard root.name != "listeners" else {
            let kinds = (root.nested?.fields ?? []).filter { !($0 is UnsupportedField) }
            return Chapter(
                section: Section(title: root.name, doc: root.doc, rows: []), entry: "listeners.<type>.<name>",
                types: kinds.map { kind in
                    let title = "listeners.\(kind.name)"
                    let section = Section(title: title, doc: kind.doc, rows: rows(kind, .same, below: "listeners"))
                    return (kind.name, title + ".<name>", section)
                })
        }
        let section = Section(title: root.name, doc: root.doc, rows: rows(root, emqxName, below: ""))
        switch root.name {
        case "authentication": return chapter(section, list: root.name, catalogue.authenticators.variants)
        case "authorization": return chapter(section, list: "authorization.sources", catalogue.sources.variants)
        default: return Chapter(section: section)
        }
    }

    private static func chapter<Settings>(_ section: Section, list: String, _ variants: [Variant<Settings>]) -> Chapter
    {
        let entry = list + "[]"
        return Chapter(
            section: section, entry: entry,
            types: variants.map { variant in
                let keys = Section(
                    title: "\(list): \(variant.title)", doc: "", rows: rows(variant.fields, below: entry))
                return (String(variant.title.split(separator: " ").last ?? ""), entry, keys)
            })
    }

    private static func rows(_ set: FieldSet, below path: String) -> [Row] {
        set.fields.flatMap { rows($0, set.emqxNames[$0.name], below: path) }
    }

    private static func rows(_ field: any ConfigField, _ emqxName: EMQXName?, below path: String) -> [Row] {
        let own = path.isEmpty ? field.name : "\(path).\(field.name)"
        let row = Row(path: own, field: field, emqxName: emqxName ?? .same)
        guard let nested = field.nested else { return [row] }
        // A group is its keys; a list or a mapping of names is a key as well.
        let isMap = field.expectation.hasPrefix("a mapping of names")
        let isList = field.expectation.hasPrefix("a list")
        let inside = rows(nested, below: isMap ? own + ".<name>" : isList ? own + "[]" : own)
        return (isMap || isList ? [row] : []) + inside
    }
}

extension JSONSchema {
    /// The schema of `sluice.yaml`, as indented JSON.
    package static func configuration(catalogue: AccessCatalogue) -> String {
        text(title: "Sluice configuration", BrokerConfiguration.fields(catalogue))
    }
}
