/// A compiled expression such as `nth(1, tokens(clientid, '-'))`. The rule engine evaluates it, so the ``AccessCatalogue``
/// has the compiler.
package struct AttributeExpression: Sendable {
    package typealias Compiler = @Sendable (_ text: String) throws(AccessRuleError) -> AttributeExpression
    /// Returns nil if a variable has no value, or a function does not take its arguments.
    package typealias Evaluator = @Sendable (_ variable: (String) -> String?) -> String?

    private static let names = ["clientid", "username", "password", "cn", "dn", "peerhost", "listener"]
    private static let namespaces = ["user_property.", "client_attrs."]

    static let empty = AttributeExpression()

    private(set) var variables: [String] = []
    private(set) var evaluate: Evaluator = { _ in nil }

    private init() {}

    package init(variables: [String], evaluate: @escaping Evaluator) throws(AccessRuleError) {
        for name in variables where !Self.names.contains(name) && !Self.namespaces.contains(where: name.hasPrefix) {
            let known = (Self.names + Self.namespaces.map { $0 + "NAME" }).joined(separator: ", ")
            throw AccessRuleError("\"\(name)\" is not a variable; available: \(known)")
        }
        self.variables = variables
        self.evaluate = evaluate
    }
}
