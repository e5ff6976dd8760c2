import Buffers

/// Makes the nodes of all subschemas that a schema can reach. It does not recurse, since references may be chained at will.
///
/// A subschema gets one node for each set of dynamic anchors that it is reached with. So `$dynamicRef` is resolved here,
/// and costs a message nothing.
final class JSONSchemaCompiler {
    typealias Node = JSONSchemaNode.Reference

    private struct Key: Hashable {
        let identity: UInt64
        let scope: [String: UInt64]
    }

    private struct Entry {
        let node: Node
        let schema: Subschema
        let scope: [String: Subschema]
        /// Whether one reference is all that it checks.
        var isAlias = false
    }

    /// By their text in the schema.
    private(set) var patterns: [[UInt8]: CompiledPattern] = [:]
    private(set) var warnings: [JSONSchemaValidator.Problem] = []
    private(set) var formats: Set<String> = []

    private let documents: JSONSchemaDocuments
    private let arena: Arena
    /// By the identities of their nodes.
    private var entries: [Entry] = []
    private var nodes: [Key: Node] = [:]
    private var checked: Set<UInt64> = []
    /// That of the subschema that is being compiled.
    private var scope: [String: Subschema] = [:]

    private static let references = ["$ref", "$dynamicRef", "$recursiveRef"]

    init(_ documents: JSONSchemaDocuments, arena: Arena) {
        self.documents = documents
        self.arena = arena
    }

    /// - Throws: ``JSONSchemaValidator/Problem``, or an ``EvaluationError`` for a schema that is too large.
    func compile(_ schema: Subschema) throws -> Node {
        let root = try node(schema)
        var position = 0
        while position < entries.count {
            try fill(position)
            position += 1
        }
        try link()
        return root
    }

    /// The node of a subschema, which is filled later.
    private func node(_ found: Subschema) throws -> Node {
        guard found.value.kind == .object || found.value.kind == .boolean else {
            let hint = found.value.isText ? #"a type is written as {"type": "string"}"# : nil
            throw found.problem(nil, "a schema must be an object, true or false", hint: hint)
        }
        let schema = documents.located(found)
        let inner = scope.merging(documents.dynamicAnchors(around: schema)) { outer, _ in outer }
        let key = Key(identity: schema.identity, scope: inner.mapValues(\.identity))
        if let known = nodes[key] {
            known.pointee.isShared = true
            return known
        }
        guard entries.count * (1 + inner.count) < JSONSchemaNode.maxCount,
            let node = try arena.allocate(JSONSchemaNode.self, count: 1).baseAddress
        else { throw EvaluationError.memoryLimit }
        node.initialize(to: JSONSchemaNode(identity: entries.count))
        nodes[key] = node
        entries.append(Entry(node: node, schema: schema, scope: inner))
        return node
    }

    private func fill(_ position: Int) throws {
        let schema = entries[position].schema
        scope = entries[position].scope
        if checked.insert(schema.identity).inserted { warnings += try schema.checkKeywords() }
        if let format = schema.text("format") { formats.insert(format) }
        let targets = try Self.references.filter { schema[$0] != nil }.map {
            try node(documents.target(of: $0, in: schema, scope: scope))
        }
        let assertions = schema.keywords.count { JSONSchemaKeyword.named($0.name)?.isAssertion == true }
        var made = JSONSchemaNode(identity: position)
        if schema.isOnlyReference || targets.count == 1 && assertions == 1 {
            made.allOf = try stored(targets)
            entries[position].isAlias = true
        } else if schema.identity == 0 {
            made.kinds = []
        } else {
            try readScalarKeywords(of: schema, into: &made)
            try readArrayKeywords(of: schema, into: &made)
            try readObjectKeywords(of: schema, into: &made)
            try readParts(of: schema, targets: targets, into: &made)
        }
        made.isShared = entries[position].node.pointee.isShared
        made.summarize()
        entries[position].node.pointee = made
    }

    private func readScalarKeywords(of schema: Subschema, into node: inout JSONSchemaNode) throws {
        node.kinds = try schema.kinds()
        if let title = schema["title"] { node.title = title.bytes }
        if let allowed = try schema.allowedValues() {
            node.allowed = try stored(allowed)
            let largest = allowed.map { StoredValue($0).byteCount }.max() ?? 0
            node.allowedSteps = (Int.bitWidth - allowed.count.leadingZeroBitCount) * (1 + largest / 64)
        }
        node.numbers = try schema.numbers()
        node.length = try schema.size(min: "minLength", max: "maxLength")
        node.pattern = try schema.read("pattern", "a string", if: \.isText).map {
            try pattern($0.bytes, at: schema.child($0, at: "pattern"))
        }
    }

    private func readArrayKeywords(of schema: Subschema, into node: inout JSONSchemaNode) throws {
        let isTuple = schema["items"]?.kind == .array
        if isTuple, schema.draft == .draft2020 || schema["prefixItems"] != nil {
            throw schema.problem(
                "items", "`items` must be one schema in draft 2020-12", hint: "list the first items in `prefixItems`")
        }
        node.prefixItems = try stored(list(isTuple ? "items" : "prefixItems", of: schema, mayBeEmpty: true))
        node.items = try child(isTuple ? "additionalItems" : "items", of: schema)
        node.itemCount = try schema.size(min: "minItems", max: "maxItems")
        node.contains = try child("contains", of: schema)
        node.containsCount = try schema.size(min: "minContains", max: "maxContains", defaultMin: 1)
        node.containsEvaluates = schema.draft != .draft2019
        node.hasUniqueItems = try schema.read("uniqueItems", "true or false") { $0.kind == .boolean }?.isTrue == true
        node.unevaluatedItems = try child("unevaluatedItems", of: schema)
    }

    private func readObjectKeywords(of schema: Subschema, into node: inout JSONSchemaNode) throws {
        var properties: [[UInt8]: JSONSchemaNode.Property] = [:]
        for (key, child) in try members("properties", of: schema) {
            properties[Array(key)] = JSONSchemaNode.Property(key: key, schema: try self.node(child))
        }
        let hint = #"list the required members in their object's schema, as in "required": ["id"]"#
        let required = try schema.read("required", "an array of names", hint: hint, if: Subschema.isTexts) ?? .null
        for name in required.elements {
            properties[Array(name.bytes), default: JSONSchemaNode.Property(key: name.bytes)].isRequired = true
        }
        node.properties = try stored(properties.values.sorted { keyOrder($0.key, $1.key) < 0 })
        node.requiredCount = node.properties.count(where: \.isRequired)
        node.patternProperties = try stored(
            members("patternProperties", of: schema).map {
                JSONSchemaNode.PatternProperty(pattern: try pattern($0, at: $1), schema: try self.node($1))
            })
        node.dependencies = try stored(
            ["dependencies", "dependentRequired", "dependentSchemas"].flatMap { try dependencies($0, of: schema) })
        node.memberCount = try schema.size(min: "minProperties", max: "maxProperties")
        node.additionalProperties = try child("additionalProperties", of: schema)
        node.propertyNames = try child("propertyNames", of: schema)
        node.unevaluatedProperties = try child("unevaluatedProperties", of: schema)
    }

    private func dependencies(_ keyword: String, of schema: Subschema) throws -> [JSONSchemaNode.Dependency] {
        try members(keyword, of: schema).map { key, child in
            let isNames = keyword == "dependentRequired" || keyword == "dependencies" && child.value.kind == .array
            guard !isNames || Subschema.isTexts(child.value) else {
                throw child.problem(nil, "an entry of `\(keyword)` must be an array of names")
            }
            return JSONSchemaNode.Dependency(
                key: key, required: child.value.elements, schema: isNames ? nil : try node(child))
        }
    }

    private func readParts(of schema: Subschema, targets: [Node], into node: inout JSONSchemaNode) throws {
        node.allOf = try stored(targets + list("allOf", of: schema))
        node.anyOf = try stored(list("anyOf", of: schema))
        node.oneOf = try stored(list("oneOf", of: schema))
        node.not = try child("not", of: schema)
        node.condition = try child("if", of: schema)
        guard node.condition != nil else { return }
        node.then = try child("then", of: schema)
        node.otherwise = try child("else", of: schema)
    }

    private func child(_ keyword: String, of schema: Subschema) throws -> Node? {
        try schema[keyword].map { try node(schema.child($0, at: keyword)) }
    }

    private func list(_ keyword: String, of schema: Subschema, mayBeEmpty: Bool = false) throws -> [Node] {
        let array = try schema.read(keyword, "an array of schemas") {
            $0.kind == .array && ($0.count > 0 || mayBeEmpty)
        }
        return try (array ?? .null).elements.enumerated().map { try node(schema.child($1, at: keyword, "\($0)")) }
    }

    private func members(_ keyword: String, of schema: Subschema) throws -> [(key: Bytes, schema: Subschema)] {
        try (schema.read(keyword, "an object") { $0.kind == .object } ?? .null).members.map {
            ($0.key, schema.child($0.value, at: keyword, String(decoding: $0.key, as: UTF8.self)))
        }
    }

    private func pattern(_ source: Bytes, at place: Subschema) throws -> JSONSchemaNode.Pattern {
        do throws(ECMAPattern.Failure) {
            let compiled: CompiledPattern
            if let known = patterns[Array(source)] {
                compiled = known
            } else {
                compiled = try ECMAPattern.compile(String(decoding: source, as: UTF8.self))
                patterns[Array(source)] = compiled
            }
            return JSONSchemaNode.Pattern(compiled: .passUnretained(compiled), source: source)
        } catch {
            throw place.problem(nil, "the pattern is invalid: \(error.reason)", hint: error.hint)
        }
    }

    private func stored<Element: BitwiseCopyable>(_ elements: [Element]) throws -> UnsafeBufferPointer<Element> {
        let copy = try arena.allocate(Element.self, count: elements.count)
        _ = copy.initialize(from: elements)
        return UnsafeBufferPointer(copy)
    }

    /// Refuses references that return to a subschema with the same value, and replaces each alias by its target.
    private func link() throws {
        enum State { case new, open, done }
        var states = [State](repeating: .new, count: entries.count)
        // An alias takes its target's identity.
        let parts = entries.map { $0.node.pointee.parts.map(\.pointee.identity) }
        var pending = Array(entries.indices.reversed())
        while let position = pending.last {
            let entry = entries[position]
            if states[position] == .new {
                states[position] = .open
                guard !parts[position].contains(where: { states[$0] == .open }) else {
                    throw entry.schema.problem(
                        Self.references.first { entry.schema[$0] != nil }, "the references form an endless loop",
                        hint: "a schema may refer to itself only below a keyword such as `properties` or `items`")
                }
                pending += parts[position].filter { states[$0] == .new }
                continue
            }
            pending.removeLast()
            if states[position] == .open, entry.isAlias {
                let isShared = entry.node.pointee.isShared
                entry.node.pointee = entries[parts[position][0]].node.pointee
                if isShared { entry.node.pointee.isShared = true }
            }
            states[position] = .done
        }
    }
}
