import Access
package import ConfigSchema

/// The reference page of the configuration, made of the declared fields: docs/reference/config.md.
package enum ConfigReference {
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

    private static let roots = BrokerConfiguration.fields

    /// One for each root, and one for each kind of listener, authenticator and source.
    package static let sections: [Section] = roots.fields.filter { !($0 is UnsupportedField) }.flatMap {
        root -> [Section] in
        let kinds = variants.filter { $0.path == root.name || $0.path.hasPrefix(root.name + ".") }
        let kindSections = kinds.map { kind in
            Section(title: "\(kind.path): \(kind.title)", doc: "", rows: rows(kind.set, below: kind.path + "[]"))
        }
        if root.name == "listeners" {
            return [Section(title: root.name, doc: root.doc, rows: [])]
                + (root.nested?.fields ?? []).filter { !($0 is UnsupportedField) }.map { kind in
                    Section(title: "listeners.\(kind.name)", doc: kind.doc, rows: rows(kind, .same, below: "listeners"))
                }
        }
        return [Section(title: root.name, doc: root.doc, rows: rows(root, roots.emqxNames[root.name], below: ""))]
            + kindSections
    }

    /// EMQX's other features, whose roots are answered with "not supported yet".
    package static let unsupportedRoots = roots.fields.filter { $0 is UnsupportedField }.map(\.name)

    /// The sets of keys among which a value in the entry decides.
    private static let variants: [(path: String, title: String, set: FieldSet)] =
        AuthenticatorSettings.variants.map { ("authentication", $0.title, $0.fields) }
        + SourceSettings.variants.map { ("authorization.sources", $0.title, $0.fields) }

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

extension ConfigReference {
    package static func markdown() -> String {
        var page = """
            # Configuration keys

            Made by `make config-page` from the fields that the broker reads; do not edit. Every key can also be set by a
            variable: `SLUICE_` and its path in capitals with `__` between the parts. Values take `${env:NAME}` and
            `${file:/path}`. The last column is EMQX 5's name of the key.


            """
        for section in sections {
            page += "\(section.title.contains(".") || section.title.contains(":") ? "###" : "##") \(section.title)\n\n"
            if !section.doc.isEmpty { page += section.doc + "\n\n" }
            let rows = section.rows.filter { !($0.field is UnsupportedField) }
            if !rows.isEmpty {
                page += "| key | takes | default | what it is | EMQX |\n| --- | --- | --- | --- | --- |\n"
                for row in rows { page += line(row) }
                page += "\n"
            }
            let others = section.rows.filter { $0.field is UnsupportedField }
            if !others.isEmpty {
                page += "Not supported yet, and accepted where it changes nothing: "
                page += others.map { "`\($0.path)`" }.joined(separator: ", ") + ".\n\n"
            }
        }
        page += "## Other roots of EMQX\n\nNot supported yet: "
        return page + unsupportedRoots.map { "`\($0)`" }.joined(separator: ", ") + ".\n"
    }

    private static func line(_ row: Row) -> String {
        let field = row.field
        var doc = field.doc
        if !field.aliases.isEmpty {
            doc += " Also named \(field.aliases.map { "`\($0)`" }.joined(separator: ", "))."
        }
        if let noEffect = field.noEffect { doc += " No effect: \(noEffect)." }
        let shown = field.isRequired ? "required" : field.defaultText.map { "`\($0.isEmpty ? "\"\"" : $0)`" } ?? "none"
        let emqxName =
            switch row.emqxName {
            case .same: "same"
            case .absent: "—"
            case .other(let name): "`\(name)`"
            }
        let cells = ["`\(row.path)`", field.expectation, shown, doc, emqxName]
        return "| " + cells.map { $0.replacing("|", with: "\\|") }.joined(separator: " | ") + " |\n"
    }
}

extension JSONSchema {
    /// The schema of `sluice.yaml`, as indented JSON.
    package static var configuration: String { text(title: "Sluice configuration", BrokerConfiguration.fields) }
}
