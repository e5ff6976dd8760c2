package import JSONTree

/// Named texts about a client, from `mqtt.client_attrs_init` and from its authenticator. [EMQX client_attrs]
package struct ClientAttributes: Sendable, Equatable {
    package static let maxCount = 256
    /// Of all names and values.
    package static let maxBytes = 64 * 1024

    package private(set) var values: [String: String] = [:]

    package init() {}

    /// The members of an object. As in EMQX, those with an invalid name are skipped. A value that is not a text becomes its JSON.
    package init(_ json: JSONValue?) {
        for (name, value) in json?.members ?? [:] where Self.isName(name) && value != .null {
            values[name] = value.string ?? value.text
        }
    }

    package var isEmpty: Bool { values.isEmpty }
    package var json: JSONValue { .object(values.mapValues(JSONValue.string)) }

    /// A client beyond the bounds is refused, since a rule may deny by the attribute that would be dropped.
    package var isWithinBounds: Bool {
        values.count <= Self.maxCount
            && values.reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count } <= Self.maxBytes
    }

    package subscript(name: String) -> String? {
        get { values[name] }
        set { values[name] = newValue }
    }

    func overridden(by other: ClientAttributes) -> ClientAttributes {
        var merged = self
        merged.values.merge(other.values) { $1 }
        return merged
    }

    /// Letters, digits, `-` and `_`, beginning with a letter or a digit.
    static func isName(_ text: String) -> Bool {
        text.unicodeScalars.first?.isASCIIAlphanumeric == true
            && text.unicodeScalars.allSatisfy { $0.isASCIIAlphanumeric || $0 == "-" || $0 == "_" }
    }
}
