import Buffers

/// Text with `${clientid}` and the like in it. [EMQX placeholders]
package struct AccessTemplate: Sendable, Equatable {
    package enum Placeholder: Sendable, Hashable {
        case clientID, username, password, peerHost, peerPort, commonName, subject, protocolName, listener, mountpoint
        case action, topic, qos, retain
        /// The action as a number: 1 for a subscription, 2 for a message.
        case access
        case attribute(String)

        /// Stands for every attribute in a set of allowed placeholders.
        static let anyAttribute = attribute("NAME")

        private static let attributePrefix = "client_attrs."
        private static let names: [Placeholder: String] = [
            .clientID: "clientid", .username: "username", .password: "password", .peerHost: "peerhost",
            .peerPort: "peerport", .commonName: "cert_common_name", .subject: "cert_subject",
            .protocolName: "proto_name",
            .listener: "listener", .mountpoint: "mountpoint", .action: "action", .topic: "topic", .qos: "qos",
            .retain: "retain", .access: "access",
        ]

        init?(name: String) {
            let attribute = String(name.trimmingPrefix(Self.attributePrefix))
            if attribute != name, ClientAttributes.isName(attribute) {
                self = .attribute(attribute)
            } else if let known = Self.names.first(where: { $0.value == name }) {
                self = known.key
            } else {
                return nil
            }
        }

        package var name: String {
            if case .attribute(let name) = self { Self.attributePrefix + name } else { Self.names[self] ?? "" }
        }

        func isAllowed(by set: Set<Placeholder>) -> Bool {
            if case .attribute = self { set.contains(.anyAttribute) } else { set.contains(self) }
        }
    }

    package enum Piece: Sendable, Equatable {
        case text([UInt8])
        case value(Placeholder)
    }

    package let pieces: [Piece]

    /// What a topic or a claim may ask for.
    package static let identity: Set<Placeholder> = [
        .clientID, .username, .peerHost, .commonName, .subject, .anyAttribute,
    ]
    /// What a request to an authenticator may ask for.
    package static let credentials: Set<Placeholder> = identity.union([.password, .peerPort, .protocolName, .listener])
    /// What a query for a client's rules may ask for.
    package static let client: Set<Placeholder> = identity.union([.listener, .mountpoint])
    /// What a request to an authorizer may ask for.
    package static let request: Set<Placeholder> = client.union([
        .action, .access, .topic, .qos, .retain, .protocolName, .password,
    ])

    /// As in EMQX, `${.username}` is `${username}`, and `${$}` is a dollar sign.
    /// - Throws: for a placeholder that is not allowed: as text it would match what nobody meant.
    package init(_ text: String, allowed: Set<Placeholder> = identity) throws(AccessRuleError) {
        var pieces: [Piece] = []
        var literal: [UInt8] = []
        var rest = Substring(text)
        while let start = rest.firstRange(of: "${") {
            literal += rest[..<start.lowerBound].utf8
            guard let end = rest[start.upperBound...].firstIndex(of: "}") else {
                throw AccessRuleError("\"\(text)\" has a \"${\" without \"}\"")
            }
            let name = String(rest[start.upperBound..<end].trimmingPrefix("."))
            rest = rest[rest.index(after: end)...]
            guard name != "$" else {
                literal += name.utf8
                continue
            }
            guard let placeholder = Placeholder(name: name), placeholder.isAllowed(by: allowed) else {
                let known = allowed.map(\.name).sorted().map { "${\($0)}" }.joined(separator: ", ")
                throw AccessRuleError("${\(name)} is not a valid placeholder here; available: \(known)")
            }
            if !literal.isEmpty { pieces.append(.text(exchange(&literal, with: []))) }
            pieces.append(.value(placeholder))
        }
        literal += rest.utf8
        if !literal.isEmpty || pieces.isEmpty { pieces.append(.text(literal)) }
        self.pieces = pieces
    }

    /// The text, when there is nothing to put in.
    package var constant: [UInt8]? {
        if pieces.count == 1, case .text(let text) = pieces[0] { text } else { nil }
    }

    package var beginsWithText: Bool { if case .text? = pieces.first { true } else { false } }

    package var placeholders: [Placeholder] {
        pieces.compactMap { if case .value(let placeholder) = $0 { placeholder } else { nil } }
    }

    /// The text with the given values; a placeholder without a value is empty.
    package func render(_ value: (Placeholder) -> [UInt8]?) -> [UInt8] {
        pieces.flatMap { piece in
            switch piece {
            case .text(let text): text
            case .value(let placeholder): value(placeholder) ?? []
            }
        }
    }

    /// Nil when the client lacks a value.
    package func render(_ client: ClientAccess) -> [UInt8]? {
        var result: [UInt8] = []
        for piece in pieces {
            switch piece {
            case .text(let text): result += text
            case .value(let placeholder):
                guard let value = client.value(of: placeholder) else { return nil }
                result += value.utf8
            }
        }
        return result
    }

    /// Calls `body` with the text for a client, on the stack if it is short. Nil when the client lacks a value.
    func withRendered<Result>(_ client: ClientAccess, _ body: (Bytes) -> Result) -> Result? {
        if let constant { return constant.withUnsafeBytes(body) }
        var count = 0
        for piece in pieces {
            switch piece {
            case .text(let text): count += text.count
            case .value(let placeholder):
                guard let value = client.value(of: placeholder) else { return nil }
                count += value.utf8.count
            }
        }
        return withUnsafeTemporaryAllocation(of: UInt8.self, capacity: max(count, 1)) { buffer in
            var end = 0
            for piece in pieces {
                switch piece {
                case .text(let text): end = buffer[end...].initialize(fromContentsOf: text)
                case .value(let placeholder):
                    end = buffer[end...].initialize(fromContentsOf: (client.value(of: placeholder) ?? "").utf8)
                }
            }
            return body(Bytes(start: buffer.baseAddress, count: end))
        }
    }

    /// Whether the text with the client's values is this level of a topic; without allocating.
    func equals(_ word: Bytes, _ client: ClientAccess) -> Bool {
        var position = 0
        for piece in pieces {
            switch piece {
            case .text(let text):
                guard Self.starts(word, at: &position, text) else { return false }
            case .value(let placeholder):
                // An empty value would make `${username}x` of everybody's `x`.
                guard let value = client.value(of: placeholder), !value.isEmpty,
                    Self.starts(word, at: &position, value.utf8)
                else { return false }
            }
        }
        return position == word.count
    }

    private static func starts(_ word: Bytes, at position: inout Int, _ text: some Collection<UInt8>) -> Bool {
        let count = text.count
        guard word.count - position >= count, text.elementsEqual(word[position..<position + count]) else {
            return false
        }
        position += count
        return true
    }
}

/// What is wrong with a rule, a pattern or a template, in words.
package struct AccessRuleError: Error, CustomStringConvertible, Equatable {
    package let description: String
    package init(_ description: String) { self.description = description }
}
