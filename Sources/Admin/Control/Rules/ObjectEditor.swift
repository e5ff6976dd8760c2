import Buffers
import JSONTree
import RuleFiles

/// The changes that the API can make to single objects. It works on a copy, which ``RuleEditor`` checks and commits.
struct ObjectEditor {
    private(set) var objects: APIRuleSet

    init(_ objects: APIRuleSet) { self.objects = objects }

    /// - Parameter revision: the change is refused unless the object has it.
    mutating func put(_ key: ObjectKey, _ definition: JSONValue, mode: RuleObjectOperations.Mode, revision: String?)
        throws(ControlError)
    {
        guard let members = definition.members else {
            throw ControlError(.rejected, "the definition must be a JSON object")
        }
        if let revision { try require(revision, of: key) }
        let kept = mode == .merge ? objects.documents[key.id]?.value.members ?? [:] : [:]
        var document = key.document(.object(kept.merging(members) { $1 }.filter { $0.value != .null }))
        try document.takeVersion(orThatOf: objects.documents[document.id])
        if mode == .create { try requireFreeName(for: document) }
        guard mode != .update || exists(document.id) else { throw key.notFound }
        if let previous = try objects.editable(document.id), previous.kind != document.kind {
            throw ControlError(
                .conflict,
                "\(document.id) is a \(previous.kind.rawValue)\nNext: change it through /\(previous.kind.root)")
        }
        if document.kind == .rule { Self.stamp(&document, previous: objects.documents[document.id]) }
        try objects.put(document)
    }

    /// - Parameter detach: whether to take an action out of the rules that use it.
    mutating func delete(_ key: ObjectKey, detach: Bool) throws(ControlError) {
        let document = try editable(key)
        try releaseDependents(of: document, detach: detach)
        objects.remove(document.id)
    }

    mutating func setEnabled(_ isEnabled: Bool, _ key: ObjectKey) throws(ControlError) {
        var document = try editable(key)
        document.value["enabled"] = nil
        document.value["enable"] = .boolean(isEnabled)
        try objects.put(document)
    }

    /// - Parameter names: of all transformations. Those of rule files must stay first, and in their order.
    mutating func reorderTransformations(_ names: [String]) throws(ControlError) {
        let entries = objects.catalog.transformations
        let known = entries.map(\.document.name)
        let faults = [
            "not_found": Set(names).subtracting(known), "not_reordered": Set(known).subtracting(names),
            "duplicated": Set(Dictionary(grouping: names) { $0 }.filter { $0.value.count > 1 }.keys),
        ]
        guard faults.values.allSatisfy(\.isEmpty) else {
            throw ControlError(
                .invalid, "the order must name each transformation once",
                details: faults.mapValues { .array($0.sorted().map(JSONValue.string)) })
        }
        for (entry, name) in zip(entries, names) where entry.document.name != name {
            _ = try objects.editable(entry.document.id)
        }
        objects.order = names.suffix(objects.order.count)
    }

    /// The rules that use an action follow it, and so do its queued rows, and a connector that is only its own.
    mutating func rename(_ key: ObjectKey, to name: String) throws(ControlError) {
        let old = try copyable(key)
        objects.remove(old.id)
        var renamed = Self.copy(of: old, named: name)
        if let connector = connector(of: old), connector.name == old.name, users(of: connector).isEmpty {
            objects.remove(connector.id)
            try addCopy(of: connector, for: &renamed)
        }
        try add(renamed)
        guard old.kind == .action else { return }
        for entry in objects.catalog.entries.values.sorted(by: { $0.document.id < $1.document.id })
        where entry.origin != nil {
            guard old.isUsed(by: entry.document) else { continue }
            throw ControlError(
                .conflict,
                "\(entry.document.label) in \(entry.origin ?? "") uses \(old.typedName)\nNext: change that file first")
        }
        for var user in objects.documents.values {
            user.value = old.redirecting(user.value, to: name)
            objects.store(user)
        }
    }

    /// The copy has the secrets too. That of a rule or webhook is disabled, so that no row is sent twice. That of an action
    /// has its own connector, so that editing it leaves the original alone.
    mutating func duplicate(_ key: ObjectKey, as name: String) throws(ControlError) {
        var copy = Self.copy(of: try copyable(key), named: name)
        if copy.kind != .action {
            copy.value["enabled"] = nil
            copy.value["enable"] = false
        }
        if copy.kind == .rule { Self.stamp(&copy, previous: nil) }
        if let connector = connector(of: copy) { try addCopy(of: connector, for: &copy) }
        try add(copy)
    }

    /// Creates a named action from a rule's inline action, which it replaces, or from a webhook, which stays.
    /// - Parameter index: in the rule's `actions`.
    mutating func share(_ key: ObjectKey, index: Int?, as name: String) throws(ControlError) {
        var source = try editable(key)
        var items =
            source.kind == .webhook ? [NamedAction.item(ofWebhook: source.value)] : source.actionItems
        let index = index ?? 0
        guard items.indices.contains(index), var named = NamedAction(items[index], name: name, version: source.version)
        else {
            throw ControlError(.rejected, "\(source.label) has no inline action at index \(index)")
        }
        try RuleSecrets.moveToConnector(&named)
        for document in [named.connector, named.action].compactMap({ $0 }) { try add(document) }
        guard source.kind == .rule else { return }
        items[index] = named.reference
        source.value["actions"] = .array(items)
        Self.stamp(&source, previous: objects.documents[source.id])
        objects.store(source)
    }

    // MARK: Checks

    private func exists(_ id: String) -> Bool {
        objects.documents[id] != nil || objects.catalog.entries[id]?.origin != nil
    }

    private func editable(_ key: ObjectKey) throws(ControlError) -> RuleObjectDocument {
        guard let document = try objects.editable(objects.catalog.entry(key).document.id) else { throw key.notFound }
        return document
    }

    private func copyable(_ key: ObjectKey) throws(ControlError) -> RuleObjectDocument {
        let document = try editable(key)
        guard [.rule, .webhook, .action].contains(document.kind) else {
            throw ControlError(.rejected, "only a rule, a webhook or an action can be renamed or duplicated")
        }
        return document
    }

    private func requireFreeName(for document: RuleObjectDocument) throws(ControlError) {
        guard exists(document.id) else { return }
        let entry = objects.catalog.entries[document.id]
        var error = ControlError(.alreadyExists, "\(document.label) already exists")
        if let entry, let origin = entry.origin {
            error.message += " in \(origin)"
            error.details = entry.place
        }
        throw error.with(FieldProblem("ALREADY_EXISTS", "the name is taken", in: document, at: ["name"]))
    }

    private func require(_ revision: String, of key: ObjectKey) throws(ControlError) {
        let current = objects.catalog.entries[key.id]?.revision
        guard current != revision else { return }
        throw ControlError(
            .conflict,
            "the \(key.kind.rawValue) \"\(key.name)\" was \(current == nil ? "deleted" : "changed") concurrently\nNext: read it again"
        )
    }

    // MARK: Steps

    private mutating func add(_ document: RuleObjectDocument) throws(ControlError) {
        try APIRuleSet.checkName(of: document)
        try requireFreeName(for: document)
        objects.store(document)
    }

    private func connector(of action: RuleObjectDocument) -> RuleObjectDocument? {
        action.kind == .action ? action.connectorID.flatMap { objects.documents["connector:\($0)"] } : nil
    }

    private mutating func addCopy(of connector: RuleObjectDocument, for action: inout RuleObjectDocument)
        throws(ControlError)
    {
        try add(Self.copy(of: connector, named: action.name))
        action.value["connector"] = .string(action.name)
    }

    private static func copy(of document: RuleObjectDocument, named name: String) -> RuleObjectDocument {
        var copy = RuleObjectDocument(
            document.kind, type: document.type, name: name, value: document.value, version: document.version)
        if document.kind == .rule, copy.value["name"] == .string(document.name) { copy.value["name"] = nil }
        return copy
    }

    /// Keeps EMQX's `created_at` and `last_modified_at` in the rule's metadata. An unchanged rule keeps both.
    private static func stamp(_ rule: inout RuleObjectDocument, previous: RuleObjectDocument?) {
        let now = JSONValue.integer(Int(WallClock.microseconds / 1000))
        var metadata = rule.value["metadata"] ?? [:]
        for key in ["created_at", "last_modified_at"] { metadata[key] = previous?.value["metadata"]?[key] ?? now }
        rule.value["metadata"] = metadata
        guard rule.value != previous?.value || rule.version != previous?.version else { return }
        metadata["last_modified_at"] = now
        rule.value["metadata"] = metadata
    }

    private func users(of object: RuleObjectDocument) -> [RuleObjectDocument] {
        objects.documents.values.filter(object.isUsed).sorted { $0.id < $1.id }
    }

    private mutating func releaseDependents(of object: RuleObjectDocument, detach: Bool) throws(ControlError) {
        for var rule in users(of: object) where detach && object.kind == .action && rule.kind == .rule {
            rule.value["actions"] = .array(rule.actionItems.filter { !object.isReferenced(by: $0) })
            objects.store(rule)
        }
        let users = users(of: object)
        guard let first = users.first else { return }
        let next =
            object.kind != .action
            ? "delete them first" : "change them" + (detach ? "" : ", or add also_delete_dep_actions=true")
        throw ControlError(
            .rejected, "\(object.id) is used by \(users.map(\.label).joined(separator: ", "))\nNext: \(next)",
            details: [first.kind.root: .array(users.map { .string($0.name) })])
    }
}
