extension FieldType where Value == SecretString {
    /// A text that is never printed. A file says where it stands and does not hold it: see ``refusingLiteralSecrets()``.
    package static var secret: FieldType {
        FieldType("a secret string", isSecret: true, show: { _ in "******" }) { node, context in
            guard let text = node.text else {
                context.reportWrongType(node, "a secret string")
                return nil
            }
            context.tellLiteralSecret(node)
            return SecretString(text, reference: node.uninterpolated)
        }.shaped(.scalar)
    }
}

/// A text that prints as `******`.
package struct SecretString: Sendable, Equatable, CustomStringConvertible, CustomDebugStringConvertible {
    /// The secret itself; for the one place that needs it.
    package let revealed: String
    /// What the file says instead of it, such as `${env:HOOK_SECRET}`; nil when the file holds the secret itself.
    package let reference: String?

    package init(_ revealed: String, reference: String? = nil) {
        self.revealed = revealed
        self.reference = reference
    }

    package var isEmpty: Bool { revealed.isEmpty }
    package var description: String { "******" }
    package var debugDescription: String { "******" }
}

extension FieldType where Value == String {
    /// A URL that may hold a password, which then has to come from elsewhere.
    package static func url(_ type: FieldType) -> FieldType {
        FieldType(type.expectation, takesNull: type.takesNull, show: type.show) { node, context in
            if node.text.flatMap(URLText.withoutPassword) != nil { context.tellLiteralSecret(node) }
            return type.read(node, &context)
        }.shaped(type.shape).with(.url)
    }
}

extension FieldType where Value == [Named<String>] {
    /// Headers of a request, or fields of its body. Those that carry credentials are secrets, and the others are not.
    package static var headers: FieldType {
        let headers = FieldType.map(.string)
        return FieldType(headers.expectation, show: headers.show) { node, context in
            for entry in node.entries ?? [] where CredentialName.isOne(entry.name) {
                // A template's value comes at run time.
                if entry.value.text?.contains("${") ?? false { continue }
                context.under(entry.name) { $0.tellLiteralSecret(entry.value) }
            }
            return headers.read(node, &context)
        }.shaped(headers.shape)
    }
}

/// Names in free mappings, such as headers, whose values are secrets.
package enum CredentialName {
    package static func isOne(_ name: String) -> Bool {
        let name = name.lowercased()
        guard !name.hasPrefix("public") else { return false }
        let words = name.split { $0 == "-" || $0 == "_" }
        return words.contains { ["key", "auth", "pass", "pwd"].contains($0) }
            || ["authorization", "cookie", "password", "secret", "token", "api-key", "apikey", "api_key"].contains {
                name.contains($0)
            }
    }
}

extension ReadContext {
    fileprivate mutating func tellLiteralSecret(_ node: YAMLNode) {
        guard let text = node.text, !text.isEmpty, !node.holdsSecret, !node.source.isVariable else { return }
        report(
            node.problem(
                .literalSecret,
                "\(pathText) holds a secret in the file itself", severity: .warning,
                hint:
                    "in a rule file, write \"${secret:NAME}\" and run sluice ctl secrets set NAME; \"${file:/path}\" and \"${env:NAME}\" work in any file",
                showsSource: false))
    }
}

extension [ConfigProblem] {
    /// Literal and unusable secrets are errors, except in rules that are stored already. [ADR-0007]
    package func refusingLiteralSecrets() -> [ConfigProblem] {
        map { problem in
            guard problem.code.refusesOnlyNewFiles else { return problem }
            var problem = problem
            problem.severity = .error
            return problem
        }
    }

    /// The same problems; one on a line that holds a secret is told without its line.
    /// - Parameter others: where else it may have been said that there is a secret.
    package func withoutSecretLines(_ others: [ConfigProblem] = []) -> [ConfigProblem] {
        SecretLines(reportedBy: self + others).hidden(in: self)
    }
}
