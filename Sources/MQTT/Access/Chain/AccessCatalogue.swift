/// The authenticators, authorization sources and attribute expressions that a configuration may have.
///
/// Those that need a client library or the rule engine are in the module `AccessBackends`, so that the broker does not
/// depend on them. Whoever loads a configuration passes that module's `AccessCatalogue.full`.
package struct AccessCatalogue: Sendable {
    package let authenticators: EntryTypes<AuthenticatorSettings>
    package let sources: EntryTypes<SourceSettings>
    let compileAttribute: AttributeExpression.Compiler

    /// This module's own types. They suffice for default values, but not for reading a user's configuration.
    package static let builtIn = AccessCatalogue(
        passwordBackends: [], tokenAuthenticators: [], remoteSources: [],
        compileAttribute: { _ throws(AccessRuleError) in throw AccessRuleError("expressions are not available") })

    /// Adds types to this module's own. The reference and the dashboard list them in this order.
    package init(
        passwordBackends: [any AuthenticatorType.Type], tokenAuthenticators: [any AuthenticatorType.Type],
        remoteSources: [any SourceType.Type], compileAttribute: @escaping AttributeExpression.Compiler
    ) {
        var types: [any AuthenticatorType.Type] = [
            PasswordAuthenticator.BuiltInOptions.self, PasswordAuthenticator.FileOptions.self,
        ]
        types += passwordBackends
        types.append(ScramAuthenticator.Options.self)
        types += tokenAuthenticators
        types.append(CertificateAuthenticator.Options.self)
        authenticators = EntryTypes(types)
        let localSources: [any SourceType.Type] = [FileSourceOptions.self, BuiltInSourceOptions.self]
        sources = EntryTypes(localSources + remoteSources)
        self.compileAttribute = compileAttribute
    }
}
