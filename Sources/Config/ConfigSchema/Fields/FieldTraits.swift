/// What a key's value is to those who show it: the API and the dashboard's forms.
///
/// Without a trait, viewers see numbers, booleans, choices, durations, sizes and rates, and no text. The members of a
/// group are judged one by one. A `.secret` is masked for everyone.
package struct FieldTraits: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// It holds no credential at any depth, so viewers see all of it.
    package static let plain = FieldTraits(rawValue: 1 << 0)
    /// Viewers see nothing of it, whatever its type.
    package static let hidden = FieldTraits(rawValue: 1 << 1)
    /// A text here is a URL, of which viewers see the scheme, host and port.
    package static let url = FieldTraits(rawValue: 1 << 2)
    /// A text in place of its mapping names another object, so viewers see it.
    package static let reference = FieldTraits(rawValue: 1 << 3)
    /// It decides who receives the secrets. After it has changed, they must be entered again.
    package static let destination = FieldTraits(rawValue: 1 << 4)
    /// A form shows it at once, as it does required keys and secrets.
    package static let prominent = FieldTraits(rawValue: 1 << 5)
    /// A form gives its text several lines.
    package static let multiline = FieldTraits(rawValue: 1 << 6)
}

/// The values of a choice with which a key of the same mapping applies.
package struct FieldCondition: Sendable {
    package let key: String
    package let values: [String]
    /// The choice's.
    package let defaultValue: String?
}

/// A field or a type of field that can be given traits.
package protocol TraitHolder {
    var traits: FieldTraits { get set }
}

extension TraitHolder {
    /// The same with further traits. Reading does not change.
    package func with(_ more: FieldTraits...) -> Self {
        var copy = self
        for trait in more { copy.traits.insert(trait) }
        return copy
    }
}
