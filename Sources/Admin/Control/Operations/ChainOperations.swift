package import Access
import Broker
package import JSONTree

/// The authenticators, authorization sources and authorization settings. What the API makes is stored, and all nodes of a
/// cluster have it.
package enum ChainOperations {
    package struct Selection: ControlMessage {
        package var kind: ChainKind
        /// Nil for all entries, or for a new one.
        package var id: String?

        package init(_ kind: ChainKind, id: String? = nil) {
            self.kind = kind
            self.id = id
        }

        fileprivate var text: String { "\(kind.rawValue) \(id ?? "")" }
    }

    package struct PutRequest: ControlMessage {
        package var entry: Selection
        package var definition: JSONValue

        package init(_ entry: Selection, definition: JSONValue) {
            self.entry = entry
            self.definition = definition
        }
    }

    /// An entry that is tried without being stored.
    package struct Draft: ControlMessage {
        /// Of the stored entry whose secrets the masks stand for.
        package var id: String?
        package var definition: JSONValue
    }

    package struct Checked: ControlMessage {
        /// Each is a ``FieldProblem``.
        package var problems: [JSONValue]
    }

    /// With either `position` and the entry's id, or `order`.
    package struct MoveRequest: ControlMessage {
        package var entry: Selection
        /// `front`, `rear`, `before:ID` or `after:ID`.
        package var position: String?
        /// The ids of all entries.
        package var order: [String]?

        package init(_ entry: Selection, position: String? = nil, order: [String]? = nil) {
            self.entry = entry
            self.position = position
            self.order = order
        }
    }

    static let all: [any AnyControlOperation] = [
        list, check, put, delete, move, settings, changeSettings, clearCache, clearClientCache,
    ]

    /// In the order in which they are asked, without secrets.
    package static let list = ControlOperation<Selection, [JSONValue]>.query("chains.list") { plane, _, selection in
        let editor = plane.access.access.editor(of: selection.kind)
        return try (selection.id.map { [try editor.entry($0)] } ?? editor.entries).map { json($0, selection.kind) }
    }

    /// The errors in a draft's keys, for a form. Nothing is started or stored.
    package static let check = ControlOperation<PutRequest, Checked>.query("chains.check", .administer) {
        plane, _, request in
        let editor = plane.access.access.editor(of: request.entry.kind)
        return Checked(problems: FieldProblem.all(in: try editor.problems(in: request.definition)).map(\.json))
    }

    /// Creates an entry, or replaces the one with the given id.
    package static let put = ControlOperation<PutRequest, JSONValue>.change(
        "chains.put", audit: { $0.entry.text + ($0.entry.id == nil ? typeName(in: $0.definition) : "") }
    ) { plane, caller, request in
        let editor = plane.access.access.editor(of: request.entry.kind)
        let (id, change) =
            if let id = request.entry.id {
                (id, try editor.replace(id, with: request.definition, mayReadFiles: caller.hasHostAccess))
            } else {
                try editor.create(request.definition, mayReadFiles: caller.hasHostAccess)
            }
        try plane.access.change(chains: plane.access.access.verifyingNames(change))
        return json(try editor.entry(id), request.entry.kind)
    }

    package static let delete = ControlOperation<Selection, Done>.change("chains.delete", audit: \.text) {
        plane, caller, entry in
        try plane.access.change(chains: plane.access.access.editor(of: entry.kind).delete(entry.id ?? ""))
        if plane.settings.active.api.deletesBuiltInData, entry.id?.hasSuffix(builtIn) == true {
            try deleteBuiltInData(of: entry.kind, plane, caller)
        }
        return Done()
    }

    package static let move = ControlOperation<MoveRequest, Done>.change("chains.move", audit: \.entry.text) {
        plane, _, request in
        let editor = plane.access.access.editor(of: request.entry.kind)
        try plane.access.change(
            chains: try request.order.map(editor.reorder)
                ?? editor.move(request.entry.id ?? "", to: position(request.position)))
        return Done()
    }

    package static let settings = ControlOperation<Empty, JSONValue>.query("authorization.settings") { plane, _, _ in
        plane.access.access.authorizationChain.settings.json
    }

    package static let changeSettings = ControlOperation<JSONValue, JSONValue>.change("authorization.configure") {
        plane, _, keys in
        try plane.access.change(chains: plane.access.access.changingAuthorization(keys))
        return plane.access.access.authorizationChain.settings.json
    }

    /// On this node.
    package static let clearCache = ControlOperation<Empty, Done>.change("authorization.clear-cache") { plane, _, _ in
        plane.access.access.changed()
        return Done()
    }

    package static let clearClientCache = ControlOperation<Target, Done>.change(
        "authorization.clear-client", audit: \.id
    ) {
        plane, _, client in
        guard try ClientAdministration(plane.node).clearAuthorizationCache(of: client.id) else {
            throw ControlError(.notFound, "Not Found.")
        }
        return Done()
    }

    private static let builtIn = "built_in_database"

    /// Scripts for EMQX revoke everything by deleting the entry and creating it again. Two authenticators share the users.
    private static func deleteBuiltInData(of kind: ChainKind, _ plane: ControlPlane, _ caller: Caller) throws {
        guard kind == .authentication else { return try plane.access.clearRules() }
        guard try !list.body(plane, caller, Selection(kind)).contains(where: { $0["backend"]?.string == builtIn })
        else { return }
        try plane.access.change(plane.access.access.users.list.map { .remove($0.id) })
    }

    private static func json(_ entry: ChainEditor.Entry, _ kind: ChainKind) -> JSONValue {
        var json = entry.definition
        json["enable"] = .boolean(entry.isEnabled)
        json["origin"] = entry.isFromFile ? "configuration" : "API"
        guard kind == .authentication else { return json.overlaid(by: ["type": .string(entry.id)]) }
        let parts = entry.id.split(separator: ":").map { JSONValue.string(String($0)) }
        json["id"] = .string(entry.id)
        json["mechanism"] = parts.first
        json["backend"] = parts.dropFirst().first
        return json
    }

    private static func typeName(in definition: JSONValue) -> String {
        ["mechanism", "backend", "type"].compactMap { definition[$0]?.string?.prefix(64) }.joined(separator: ":")
    }

    private static func position(_ text: String?) throws(ControlError) -> ChainEditor.Position {
        let parts = text?.split(separator: ":", maxSplits: 1).map(String.init) ?? []
        switch (parts.first, parts.count) {
        case ("front", 1): return .front
        case ("rear", 1): return .rear
        case ("before", 2): return .before(parts[1])
        case ("after", 2): return .after(parts[1])
        default: throw ControlError(.invalid, "the position must be front, rear, before:ID or after:ID")
        }
    }
}
