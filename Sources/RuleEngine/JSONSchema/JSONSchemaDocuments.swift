import Buffers

/// The files of a schema, with the identifiers and anchors that references can name. Nothing is fetched.
struct JSONSchemaDocuments {
    typealias Problem = JSONSchemaValidator.Problem

    /// A file's schema, or a subschema with an `$id` of its own.
    private struct Resource {
        let uri: String
        let root: Subschema
        var anchors: [String: [Subschema]] = [:]
        var dynamicAnchors: [String: Subschema] = [:]
    }

    /// The name of the dynamic anchor that `$recursiveAnchor` sets, and that the fragment of `#` finds.
    private static let recursiveAnchor = ""

    private var resources: [Resource] = []
    /// The positions of the resources. A URI that several have is an error only where a reference names it.
    private var positions: [String: [Int]] = [:]
    private var roots: [String: Subschema] = [:]
    private var subschemas: [UInt64: Subschema] = [:]

    /// - Throws: ``JSONSchemaValidator/Problem``, or an ``EvaluationError`` for a schema that is too large.
    init(_ files: [String: [UInt8]], in arena: Arena) throws {
        for (path, text) in files.sorted(by: { $0.key < $1.key }) {
            let root = Subschema(value: try Self.decode(text, path, arena), file: path, resource: resources.count)
            let name = URIReference.normalized(path)
            resources.append(Resource(uri: name, root: root))
            var pending = [root]
            while let next = pending.popLast() { pending += try add(next) }
            roots[name] = located(root)
        }
    }

    private static func decode(_ text: [UInt8], _ path: String, _ arena: Arena) throws -> Value {
        let copy = try text.withUnsafeBytes { try arena.string(copying: $0) }
        do {
            return try JSON.decode(copy.bytes, in: arena)
        } catch .decodeJSON(let offset) {
            throw Problem(file: path, pointer: [], offset: offset, message: "the schema is not JSON")
        } catch .depthLimit {
            throw Problem(
                file: path, pointer: [], message: "the schema is nested deeper than \(JSON.maximumDepth) levels",
                hint: "move inner parts to `$defs`, and name them with `$ref`")
        }
    }

    /// Records a subschema with its identifiers.
    /// - Returns: the subschemas directly below it.
    private mutating func add(_ found: Subschema) throws -> [Subschema] {
        guard found.value.kind == .object, found.value.count > 0 else { return [] }
        guard subschemas.count < JSONSchemaNode.maxCount else { throw EvaluationError.memoryLimit }
        var schema = found
        if let uri = schema.text("$schema") { schema.draft = try Self.draft(uri, of: schema) }
        let mayHaveOldID = schema.draft == nil || schema.draft == .draft4
        let written = schema.text("$id") ?? (mayHaveOldID ? schema.text("id") : nil)
        let id = schema.isOnlyReference && !schema.pointer.isEmpty ? nil : written.map(URIReference.init)
        if let id, !id.address.isEmpty {
            let uri = id.resolved(against: resources[schema.resource].uri)
            schema.resource = resources.count
            positions[uri, default: []].append(resources.count)
            resources.append(Resource(uri: uri, root: schema))
        }
        let dynamic = schema["$recursiveAnchor"]?.isTrue == true ? Self.recursiveAnchor : schema.text("$dynamicAnchor")
        for name in Set([id?.fragment, schema.text("$anchor"), dynamic].compactMap { $0 }) {
            resources[schema.resource].anchors[name, default: []].append(schema)
        }
        if let dynamic, dynamic != Self.recursiveAnchor || resources[schema.resource].root.identity == schema.identity {
            resources[schema.resource].dynamicAnchors[dynamic] = schema
        }
        subschemas[schema.identity] = schema
        return schema.keywords.flatMap { name, value -> [Subschema] in
            // A file that only holds definitions may keep them under any key.
            switch JSONSchemaKeyword.named(name)?.content ?? .schemas {
            case .data: []
            case .schemas:
                [schema.child(value, at: name)]
                    + value.elements.enumerated().map { schema.child($1, at: name, "\($0)") }
            case .namedSchemas:
                value.members.map { schema.child($0.value, at: name, String(decoding: $0.key, as: UTF8.self)) }
            }
        }
    }

    private static func draft(_ uri: String, of schema: Subschema) throws -> JSONSchemaDraft? {
        if let draft = JSONSchemaDraft.allCases.first(where: { JSONSchemaDraft.isSame($0.uri, uri) }) { return draft }
        if JSONSchemaDraft.isSame(JSONSchemaDraft.unversionedURI, uri) { return nil }
        throw schema.problem(
            "$schema", "`$schema` names none of the drafts 4, 6, 7, 2019-09 and 2020-12",
            hint: "set it to \"\(JSONSchemaDraft.draft2020.uri)\" or \"\(JSONSchemaDraft.draft7.uri)\"")
    }

    func root(ofFile path: String) throws -> Subschema {
        guard let root = roots[URIReference.normalized(path)] else {
            throw Problem(file: path, pointer: [], message: "the schema's file is missing")
        }
        return root
    }

    /// The same subschema, with the draft and the base URI that its own keywords give it.
    func located(_ schema: Subschema) -> Subschema {
        schema.value.kind == .object ? subschemas[schema.identity] ?? schema : schema
    }

    func dynamicAnchors(around schema: Subschema) -> [String: Subschema] { resources[schema.resource].dynamicAnchors }

    /// The files that references name, and that are not among these.
    var missingFiles: [String] {
        let paths = subschemas.values.flatMap { schema in
            ["$ref", "$dynamicRef"].compactMap(schema.text).map(URIReference.init).compactMap { reference in
                candidates(for: reference, in: schema).isEmpty ? reference.file(seenFrom: schema.file) : nil
            }
        }
        return Set(paths).sorted()
    }

    /// A relative reference that no `$id` matches names a file, also in a schema whose `$id` is a URL.
    private func candidates(for reference: URIReference, in schema: Subschema) -> [Subschema] {
        if reference.address.isEmpty { return [resources[schema.resource].root] }
        if let found = positions[reference.resolved(against: resources[schema.resource].uri)] {
            return found.map { resources[$0].root }
        }
        return reference.file(seenFrom: schema.file).flatMap { roots[$0] }.map { [$0] } ?? []
    }

    /// The subschema that a keyword such as `$ref` names.
    /// - Parameter scope: the outermost dynamic anchors on the way to `schema`.
    func target(of keyword: String, in schema: Subschema, scope: [String: Subschema]) throws -> Subschema {
        guard let text = schema.text(keyword) else { throw schema.problem(keyword, "`\(keyword)` must be a string") }
        let reference = URIReference(text)
        let found = candidates(for: reference, in: schema)
        guard let root = found.first.map(located) else {
            let isFile = reference.file(seenFrom: schema.file) != nil
            throw schema.problem(
                keyword, "\"\(text)\" is not " + (isFile ? "among the schema's files" : "part of the schema"),
                hint: (isFile ? "" : "no schema is fetched; ")
                    + "save it beside this one, and name it by a relative path")
        }
        let isAnchor = !reference.fragment.isEmpty && !reference.fragment.hasPrefix("/")
        let targets =
            isAnchor ? resources[root.resource].anchors[reference.fragment] : follow(reference.fragment, from: root)
        guard let target = targets?.first else {
            let names = ["$defs", "definitions"].flatMap { key in
                root.child(root[key] ?? .null).keywords.map { "#/\(key)/\($0.name)" }
            }
            throw schema.problem(
                keyword, "\"\(text)\" leads to no subschema",
                hint: Suggestion.hint(for: "#" + reference.fragment, among: names))
        }
        guard found.count == 1, targets?.count == 1 else {
            throw schema.problem(keyword, "\"\(text)\" names several subschemas", hint: "give each its own identifier")
        }
        let isDynamic = keyword != "$ref" && dynamicAnchors(around: root)[reference.fragment] != nil
        return isDynamic ? scope[reference.fragment] ?? target : target
    }

    /// [RFC 6901]
    private func follow(_ pointer: String, from root: Subschema) -> [Subschema]? {
        var schema = root
        for token in pointer.split(separator: "/", omittingEmptySubsequences: false).dropFirst() {
            let step = token.split(separator: "~", omittingEmptySubsequences: false).enumerated().map { index, part in
                index == 0 ? String(part) : (part.first == "1" ? "/" : "~") + part.dropFirst()
            }.joined()
            let items = schema.value.elements
            guard let next = schema[step] ?? Int(step).flatMap({ items.indices.contains($0) ? items[$0] : nil }) else {
                return nil
            }
            schema = located(schema.child(next, at: step))
        }
        return [schema]
    }
}
