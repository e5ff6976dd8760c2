import Buffers

/// One compiled subschema. It lies in its validator's arena, with all that it points to.
struct JSONSchemaNode: BitwiseCopyable {
    typealias Reference = UnsafeMutablePointer<JSONSchemaNode>
    typealias List = UnsafeBufferPointer<Reference>

    static let maxCount = 50_000

    struct Pattern: BitwiseCopyable {
        /// The validator owns it.
        let compiled: Unmanaged<CompiledPattern>
        /// As the schema writes it.
        let source: Bytes
    }

    /// A name of `properties` or of `required`.
    struct Property: BitwiseCopyable {
        let key: Bytes
        var schema: Reference?
        var isRequired = false
    }

    struct PatternProperty: BitwiseCopyable {
        let pattern: Pattern
        let schema: Reference
    }

    /// What an object must meet if it has the member `key`.
    struct Dependency: BitwiseCopyable {
        let key: Bytes
        let required: UnsafeBufferPointer<Value>
        let schema: Reference?
    }

    /// The least and the greatest number of characters, items or members.
    struct Size: BitwiseCopyable, Equatable {
        var min = 0
        var max = Int.max
    }

    /// `type`; empty for the schema `false`.
    var kinds = JSONSchemaKinds.all
    /// The kinds for which ``plainlyPasses(_:)`` needs no other keyword than their range or their length.
    var plainKinds: JSONSchemaKinds = []
    /// The nearest doubles to the bounds of numbers.
    var plainLow = -Double.infinity
    var plainHigh = Double.infinity
    /// Whether more than one subschema applies it, so that it may meet one value many times.
    var isShared = false
    /// Whether it applies other subschemas to the same value.
    var hasParts = false
    /// Its position in the order of compilation. A subschema that is only a `$ref` ends as a copy of its target.
    var identity = 0
    var title = Bytes(start: nil, count: 0)

    /// `enum` and `const`, in the order of ``Operators/order(_:_:)``.
    var allowed: UnsafeBufferPointer<Value>?
    /// The steps that a search in them takes at most.
    var allowedSteps = 0
    var numbers = JSONSchemaNumbers()
    var length = Size()
    var pattern: Pattern?

    var itemCount = Size()
    var prefixItems = List(start: nil, count: 0)
    /// For the items after the prefix.
    var items: Reference?
    var contains: Reference?
    var containsCount = Size()
    /// Whether items that match `contains` count as evaluated, which they do since 2020-12.
    var containsEvaluates = true
    var hasUniqueItems = false
    var unevaluatedItems: Reference?

    var memberCount = Size()
    /// In ascending byte order of their keys.
    var properties = UnsafeBufferPointer<Property>(start: nil, count: 0)
    var requiredCount = 0
    var patternProperties = UnsafeBufferPointer<PatternProperty>(start: nil, count: 0)
    var additionalProperties: Reference?
    var propertyNames: Reference?
    var dependencies = UnsafeBufferPointer<Dependency>(start: nil, count: 0)
    var unevaluatedProperties: Reference?

    /// With the targets of references.
    var allOf = List(start: nil, count: 0)
    var anyOf = List(start: nil, count: 0)
    var oneOf = List(start: nil, count: 0)
    var not: Reference?
    var condition: Reference?
    var then: Reference?
    var otherwise: Reference?

    /// The subschemas that it applies to the same value.
    var parts: [Reference] {
        let single: [Reference?] = [not, condition, then, otherwise] + dependencies.map(\.schema)
        return Array([allOf, anyOf, oneOf].joined()) + single.compactMap { $0 }
    }

    /// A quick test that most valid scalars pass. False says nothing.
    @inline(__always)
    func plainlyPasses(_ value: Value) -> Bool {
        guard plainKinds.contains(JSONSchemaKinds(of: value)) else { return false }
        switch value.kind {
        case .integer, .float:
            // Rounding keeps the order, so a number whose double is strictly inside is inside.
            let number = value.kind == .float ? value.float : Double(value.integer)
            return plainLow < number && number < plainHigh
        case .string: return Int(value.count) <= length.max && (Int(value.count) + 3) / 4 >= length.min
        case .bigInteger, .atom, .bitString: return false
        case .undefined, .null, .boolean, .array, .object: return true
        }
    }

    /// Derives what lets a check skip keywords, once all of them are set.
    mutating func summarize() {
        hasParts = !parts.isEmpty
        guard !hasParts, allowed == nil else { return }
        plainKinds = kinds
        plainLow = numbers.lower?.nearestDouble ?? -.infinity
        plainHigh = numbers.upper?.nearestDouble ?? .infinity
        if numbers.divisor != nil { plainKinds.subtract(.number) }
        if pattern != nil { plainKinds.subtract(.string) }
        let forItems = [prefixItems.first, items, contains, unevaluatedItems]
        if itemCount != Size() || hasUniqueItems || forItems.contains(where: { $0 != nil }) {
            plainKinds.subtract(.array)
        }
        let forMembers = [patternProperties.first?.schema, additionalProperties, propertyNames, unevaluatedProperties]
        if memberCount != Size() || properties.count + dependencies.count > 0
            || forMembers.contains(where: { $0 != nil })
        {
            plainKinds.subtract(.object)
        }
    }
}

/// A set of JSON Schema's types.
struct JSONSchemaKinds: OptionSet, BitwiseCopyable {
    let rawValue: UInt8

    static var null: Self { Self(rawValue: 1) }
    static var boolean: Self { Self(rawValue: 2) }
    /// Also a float without a fraction.
    static var integer: Self { Self(rawValue: 4) }
    static var fraction: Self { Self(rawValue: 8) }
    static var number: Self { Self(rawValue: 4 | 8) }
    static var string: Self { Self(rawValue: 16) }
    static var array: Self { Self(rawValue: 32) }
    static var object: Self { Self(rawValue: 64) }
    static var all: Self { Self(rawValue: 127) }

    static let named: [(name: String, kinds: Self, words: String)] = [
        ("object", .object, "an object"), ("array", .array, "an array"), ("string", .string, "a string"),
        ("number", .number, "a number"), ("integer", .integer, "an integer"), ("boolean", .boolean, "a boolean"),
        ("null", .null, "null"),
    ]

    init(rawValue: UInt8) { self.rawValue = rawValue }

    @inline(__always)
    init(of value: Value) {
        switch value.kind {
        case .undefined, .null: self = .null
        case .boolean: self = .boolean
        case .integer, .bigInteger: self = .integer
        case .float:
            // Rounding would call the C library.
            self = value.float.magnitude < 0x1p52 && Double(Int(value.float)) != value.float ? .fraction : .integer
        case .string, .atom, .bitString: self = .string
        case .array: self = .array
        case .object: self = .object
        }
    }

    /// "a string or null".
    var words: String {
        var rest = contains(.fraction) ? union(.integer) : self
        var words: [String] = []
        for entry in Self.named where rest.isSuperset(of: entry.kinds) {
            rest.subtract(entry.kinds)
            words.append(entry.words)
        }
        guard words.count > 1, let last = words.popLast() else { return words.first ?? "nothing" }
        return words.joined(separator: ", ") + " or " + last
    }
}
