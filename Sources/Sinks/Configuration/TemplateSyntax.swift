package import RuleEngine

/// What counts as a placeholder in an action's templates. Everything that compiles or checks them asks this.
package struct TemplateSyntax: Sendable {
    /// EMQX has two template modules, and each action type uses one.
    package enum Names: Sendable {
        /// ASCII letters, digits and `_`. Any other `${…}` is text. [EMQX emqx_template]
        case narrow
        /// Also hyphens and characters beyond ASCII. Any other `${…}` is an error, since EMQX would fill it in.
        /// [EMQX emqx_placeholder]
        case wide
    }

    /// Whether the templates may use what EMQX does not know.
    package let extensions: Bool
    package let names: Names

    package init(extensions: Bool, names: Names = .narrow) {
        self.extensions = extensions
        self.names = names
    }

    package func compile(_ text: String, missing: MissingPolicy = .compat) -> Template {
        Template.compile(text, extensions: extensions, missing: missing, wideNames: names == .wide)
    }
}
