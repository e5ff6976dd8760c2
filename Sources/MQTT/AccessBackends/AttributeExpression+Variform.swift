import Access
import RuleEngine

extension AttributeExpression {
    static func variform(_ text: String) throws(AccessRuleError) -> AttributeExpression {
        let expression: VariformExpression
        do { expression = try VariformExpression(text, for: .clientAttribute) } catch {
            throw AccessRuleError(error.description)
        }
        return try AttributeExpression(variables: expression.variables) { expression.text(given: $0) }
    }
}
