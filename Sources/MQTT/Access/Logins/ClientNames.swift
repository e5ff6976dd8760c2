/// The settings of `mqtt` that decide where a client's id, user name and attributes come from.
package struct ClientNames: Sendable {
    package var usesUsernameAsClientID = false
    package var usesCertificateAsClientID = false
    package var usesCertificateAsUsername = false
    package var attributeInitializers: [AttributeInitializer] = []

    /// A name, and the attributes that are computed from it.
    func derived(from name: AccessTemplate.Placeholder) -> Set<AccessTemplate.Placeholder> {
        attributeInitializers.reduce(into: [name]) { derived, initializer in
            let inputs = initializer.expression.variables.compactMap(AccessTemplate.Placeholder.init(name:))
            if !derived.isDisjoint(with: inputs) { derived.insert(.attribute(initializer.name)) }
        }
    }
}
