package import ConfigSchema

/// A prefix that a listener adds to its clients' topics and filters, and removes from what they receive. [EMQX mountpoint]
package struct Mountpoint: Sendable {
    private static let maxBytes = 1024

    private let template: AccessTemplate
    /// Whether a client may lack a placeholder's value, as in EMQX. A missing one stays as it is written, and an empty
    /// attribute may leave the client without a prefix.
    package var allowsEmpty = false

    package static let fieldType = FieldType<Mountpoint>.compiled("a topic prefix") { text throws(AccessRuleError) in
        let template = try AccessTemplate(text, allowed: [.clientID, .username, .anyAttribute])
        guard isValid(template.render { _ in "x".bytes }) else {
            throw AccessRuleError(
                "a mountpoint must not contain + or #, begin with $, or exceed \(maxBytes) bytes")
        }
        return Mountpoint(template: template)
    }

    var placeholders: [AccessTemplate.Placeholder] { template.placeholders }

    package var isEmpty: Bool { template.constant == [] }

    /// - Returns: nil if the client's values would lead out of its prefix: a wildcard, nothing at all, or a slash that may
    ///   stem from its names, also through an attribute. Also nil if it lacks a value, since all such clients would share
    ///   one prefix.
    package func prefix(for client: ClientAccess) -> String? {
        guard allowsEmpty || template.placeholders.allSatisfy({ client.value(of: $0) != nil }) else { return nil }
        func hasSlash(_ name: AccessTemplate.Placeholder) -> Bool {
            client.value(of: name)?.utf8.contains(UInt8(ascii: "/")) == true
        }
        let isNested = template.placeholders.contains(where: hasSlash) && (hasSlash(.clientID) || hasSlash(.username))
        let probe = template.render { (client.value(of: $0) ?? "x").bytes }
        // An attribute may repeat the user name, which the client chooses.
        let mayBeEmpty = isEmpty || allowsEmpty && client.value(of: .username) != ""
        guard !isNested, Self.isValid(probe), mayBeEmpty || !probe.isEmpty else { return nil }
        return String(decoding: template.render { (client.value(of: $0) ?? "${\($0.name)}").bytes }, as: UTF8.self)
    }

    private static func isValid(_ prefix: [UInt8]) -> Bool {
        prefix.count <= maxBytes && prefix.first != UInt8(ascii: "$") && !prefix.contains { "+#\0".utf8.contains($0) }
    }
}
