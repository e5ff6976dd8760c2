/// The values that one place of a payload may have, as a formula over subschemas. It gives the ``PayloadType``.
///
/// It may allow more values than the schema does, and never fewer: what it does not understand, such as `not`, allows all.
///
/// `@unchecked Sendable`: the nodes never change, and each closure that holds a term also holds their validator.
indirect enum JSONSchemaTerm: @unchecked Sendable {
    case anything
    case nothing
    case node(JSONSchemaNode.Reference)
    case all([JSONSchemaTerm])
    case any([JSONSchemaTerm])

    func payloadType(owner: JSONSchemaValidator) -> PayloadType {
        var budget = Outline.steps
        let outline = outline(depth: 0, &budget)
        let containers = outline.kinds.intersection([.object, .array, .string])
        if containers == .array { return .array(of: outline.items.part(owner)) }
        if containers.isEmpty, !outline.kinds.isEmpty { return .scalar(outline.kinds.words) }
        // Properties without a `type` tell which names are expected, although text could hold any.
        guard containers == .object || outline.kinds == .all && !outline.members.isEmpty else { return .any }
        let others: PayloadType.OtherMembers =
            if outline.others.isNothing {
                containers == .object ? .forbidden : .unlisted
            } else {
                outline.isMap || outline.members.isEmpty ? .any(outline.others.part(owner)) : .unlisted
            }
        let members = outline.members.filter { !$0.value.isNothing }.mapValues { $0.part(owner) }
        return .object(name: outline.title, members: members, others: others)
    }

    private func part(_ owner: JSONSchemaValidator) -> PayloadType.Part { { self.payloadType(owner: owner) } }

    private init(_ node: JSONSchemaNode.Reference?) {
        self = node.map { $0.pointee.kinds.isEmpty ? .nothing : .node($0) } ?? .anything
    }

    private var isAnything: Bool { if case .anything = self { true } else { false } }
    private var isNothing: Bool { if case .nothing = self { true } else { false } }

    /// The intersection or the union.
    private static func joined(_ terms: [Self], isUnion: Bool) -> Self {
        if terms.contains(where: { isUnion ? $0.isAnything : $0.isNothing }) { return isUnion ? .anything : .nothing }
        let rest = terms.filter { !$0.isAnything && !$0.isNothing }
        guard let first = rest.first else { return isUnion ? .nothing : .anything }
        return rest.count == 1 ? first : isUnion ? .any(rest) : .all(rest)
    }

    /// What a term says about one level of a value.
    private struct Outline {
        static let steps = 100_000
        static let maxDepth = 64
        /// For a term that takes too long to follow.
        static var unknown: Outline { Outline(isMap: true) }

        var kinds = JSONSchemaKinds.all
        var title = ""
        var members: [String: JSONSchemaTerm] = [:]
        var others = JSONSchemaTerm.anything
        /// Whether a keyword accepts members that it does not list by name.
        var isMap = false
        var items = JSONSchemaTerm.anything
    }

    private func outline(depth: Int, _ budget: inout Int) -> Outline {
        budget -= 1
        guard budget > 0, depth < Outline.maxDepth else { return .unknown }
        switch self {
        case .anything: return Outline()
        case .nothing: return Outline(kinds: [])
        case .all(let terms):
            return Self.joined(terms.map { $0.outline(depth: depth + 1, &budget) }, isUnion: false, &budget)
        case .any(let terms):
            return Self.joined(terms.map { $0.outline(depth: depth + 1, &budget) }, isUnion: true, &budget)
        case .node(let node):
            let parts = Self.parts(of: node).map { $0.outline(depth: depth + 1, &budget) }
            var result = Self.joined([Self.ownOutline(of: node)] + parts, isUnion: false, &budget)
            if let rest = node.pointee.unevaluatedProperties, !result.isMap {
                result.isMap = !Self(rest).isNothing
                result.others = Self.joined([result.others, Self(rest)], isUnion: false)
            }
            return result
        }
    }

    private static func parts(of node: JSONSchemaNode.Reference) -> [Self] {
        var parts = node.pointee.allOf.map(Self.node)
        for branches in [node.pointee.anyOf, node.pointee.oneOf] where !branches.isEmpty {
            parts.append(.any(branches.map(Self.node)))
        }
        if node.pointee.condition != nil {
            parts.append(.any([Self(node.pointee.then), Self(node.pointee.otherwise)]))
        }
        // These restrict nothing for certain, but name members.
        let optional = [node.pointee.condition] + node.pointee.dependencies.map(\.schema)
        return parts + optional.compactMap { $0.map { .any([.node($0), .anything]) } }
    }

    private static func ownOutline(of reference: JSONSchemaNode.Reference) -> Outline {
        let node = reference.pointee
        var outline = Outline(kinds: node.kinds)
        if node.title.count <= 64 { outline.title = String(decoding: node.title, as: UTF8.self) }
        if let allowed = node.allowed {
            outline.kinds.formIntersection(JSONSchemaKinds(allowed.map(JSONSchemaKinds.init(of:))))
        }
        let unnamed = node.patternProperties.map(\.schema) + [node.additionalProperties].compactMap { $0 }
        outline.isMap = unnamed.contains { !Self($0).isNothing }
        outline.others = joined(unnamed.map(Self.init) + [Self(node.additionalProperties)], isUnion: true)
        for property in node.properties {
            let name = String(decoding: property.key, as: UTF8.self)
            let term = property.schema.map(Self.init) ?? outline.others
            // Strings take two Unicode forms of a name for the same.
            outline.members[name] = joined([outline.members[name] ?? .nothing, term], isUnion: true)
        }
        outline.items = joined(node.prefixItems.map(Self.init) + [Self(node.items)], isUnion: true)
        return outline
    }

    private static func joined(_ outlines: [Outline], isUnion: Bool, _ budget: inout Int) -> Outline {
        let objects = outlines.filter { $0.kinds.contains(.object) }
        let names = Set(objects.flatMap(\.members.keys))
        budget -= names.count * objects.count
        guard budget > 0 else { return .unknown }
        var result = Outline(kinds: isUnion ? [] : .all)
        for outline in outlines {
            result.kinds = isUnion ? result.kinds.union(outline.kinds) : result.kinds.intersection(outline.kinds)
        }
        if !isUnion || objects.count == 1 { result.title = objects.first { !$0.title.isEmpty }?.title ?? "" }
        for name in names {
            result.members[name] = joined(objects.map { $0.members[name] ?? $0.others }, isUnion: isUnion)
        }
        result.others = joined(objects.map(\.others), isUnion: isUnion)
        result.isMap = objects.contains(where: \.isMap)
        result.items = joined(outlines.filter { $0.kinds.contains(.array) }.map(\.items), isUnion: isUnion)
        return result
    }
}
