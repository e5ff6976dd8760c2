package import ConfigSchema

/// An entry of `mqtt.client_attrs_init`: sets one attribute from what a client sends, before it is authenticated.
package struct AttributeInitializer: Sendable {
    let name: String
    let expression: AttributeExpression

    package init(_ keys: KeySection, catalogue: AccessCatalogue) {
        let type = FieldType<AttributeExpression>.compiled("an expression", catalogue.compileAttribute)
        expression = keys.declare(
            Field(
                "expression", type, .required,
                doc: "An expression such as `nth(1, tokens(clientid, '-'))`. An empty result sets nothing."),
            placeholder: .empty)
        name = keys.declare(
            "set_as_attr", FieldType.string.limited("a name of letters, digits, - and _", ClientAttributes.isName),
            .required, doc: "The attribute's name.")
    }

    /// - Parameter userProperty: a User Property of CONNECT, by its name.
    package func apply(to request: inout AuthenticationRequest, userProperty: (String) -> String?) {
        let value = expression.evaluate { [request] variable in
            if variable.hasPrefix("user_property.") {
                return userProperty(String(variable.trimmingPrefix("user_property.")))
            }
            let placeholder =
                ["cn": .commonName, "dn": .subject][variable] ?? AccessTemplate.Placeholder(name: variable)
            return placeholder.flatMap(request.value).flatMap { String(validating: $0, as: UTF8.self) }
        }
        guard let value, !value.isEmpty else { return }
        request.attributes[name] = value
    }
}

extension FieldType {
    /// A text that is compiled when it is read.
    static func compiled(
        _ expectation: String, _ compile: @escaping @Sendable (String) throws(AccessRuleError) -> Value
    ) -> FieldType {
        FieldType(expectation) { node, context in
            guard let text = FieldType<String>.string.read(node, &context) else { return nil }
            do throws(AccessRuleError) { return try compile(text) } catch {
                context.report(node.problem(.badValue, "\(context.pathText): \(error)"))
                return nil
            }
        }.shaped(.scalar)
    }
}
