package import ConfigSchema
import Dispatcher
package import HTTPClient
import RowQueue
import RuleEngine

/// `connectors.http.<name>`. [EMQX http connector]
package enum HTTPConnectorFields {
    package static let url = Field("url", .httpURL, .required, hotReload: true, doc: "scheme://host[:port][/base]")
        .with(.url, .destination)
    package static let headers = Field(
        "headers", .headers, default: [], hotReload: true, doc: "Header templates for all actions."
    ).with(.prominent)
    package static let connectTimeout = Field(
        "connect_timeout", .duration, default: .seconds(15), hotReload: true, doc: "Timeout for TCP and TLS setup.")
    package static let poolSize = Field(
        "pool_size", .int(1...1024), hotReload: true,
        doc: "Maximum HTTP/1.1 connections per action, over all senders of its replicated rows.")
    package static let poolType = Field(
        "pool_type", .choice("random", "hash"), default: "random", noEffect: "the action's \"order\" applies",
        doc: "Accepted for EMQX compatibility.")
    package static let pipelining = Field(
        "enable_pipelining", .int(1...65535), default: 100, noEffect: "the action's inflight_window applies",
        doc: "Accepted for EMQX compatibility.")
    package static let version = Field(
        "http_version", FieldType<HTTPVersionChoice>.choice, default: .auto, hotReload: true,
        doc: "auto uses HTTP/2 over TLS with libcurl 8.10 or later.")
    package static let proxy = Field(
        "proxy", .url(.string), default: "", hotReload: true, doc: "http:// or socks5h:// URL."
    ).with(.destination)
    package static let allowHosts = Field(
        "allow_hosts", .list(.nonEmptyString), default: [], hotReload: true,
        doc: "Public host names that may resolve to private addresses."
    ).with(.plain)

    static let followRedirects = Field(
        "follow_redirects",
        FieldType<Int>.scalar("a number from 0 to 10, true or false") { _, scalar in
            switch scalar {
            case .bool(let follows): follows ? 5 : 0
            case .int(let count) where (0...10).contains(count): Int(count)
            default: nil
            }
        }, default: 0, hotReload: true, doc: "How many redirects within the same origin are followed.")

    package enum Basic {
        package static let username = Field("username", .string, .required, doc: "User.")
        package static let password = Field("password", .secret, .required, doc: "Password.")
        static let all = FieldSet("auth.basic", [username, password])
    }
    enum OAuth2 {
        static let tokenURL = Field("token_url", .httpURL, .required, doc: "The token endpoint.").with(
            .url, .destination)
        static let clientID = Field("client_id", .nonEmptyString, .required, doc: "The client's id.")
        static let clientSecret = Field("client_secret", .secret, .required, doc: "The client's secret.")
        static let scope = Field("scope", .nonEmptyString, doc: "Scopes, separated by spaces.")
        static let audience = Field("audience", .nonEmptyString, doc: "For servers that require it.")
        static let ca = Field("cacertfile", .nonEmptyString, doc: "PEM: the authorities to trust for token_url.")
        static let credentialsIn = Field(
            "credentials_in", FieldType<OAuth2Settings.CredentialsPlace>.choice, default: .header,
            doc: "Whether the id and secret are sent with HTTP basic authentication or in the form body."
        ).with(.hidden)
        static let all = FieldSet(
            "auth.oauth2", [tokenURL, clientID, clientSecret, scope, audience, ca, credentialsIn])
    }
    package enum Auth {
        package static let basic = Field("basic", .object(Basic.all), doc: "HTTP basic authentication.")
        package static let bearer = Field("bearer", .secret, doc: "A bearer token.")
        static let oauth2 = Field("oauth2", .object(OAuth2.all), doc: "The client credentials grant.")
        static let all = FieldSet("auth", [basic, bearer, oauth2, UnsupportedField("aws_sigv4")]) { values, context in
            let given = ([basic, bearer, oauth2] as [any ConfigField]).filter { values.isSet($0) }
            if given.count > 1 {
                context.report(
                    values.problem(
                        .conflict, "\"\(given[0].name)\" and \"\(given[1].name)\" cannot both be set", at: given[1]))
            }
            if values[bearer]?.revealed.utf8.contains(where: { $0 < 0x20 || $0 == 0x7F }) == true {
                context.report(
                    values.problem(.badValue, "the token has a line break or a control character", at: bearer))
            }
        }
    }
    package static let auth = Field(group: "auth", Auth.all, hotReload: true, doc: "Credentials.")

    package static let all = FieldSet(
        "connectors.http",
        [
            url, DeliveryFields.enable, DeliveryFields.description, DeliveryFields.tags, headers, connectTimeout,
            poolSize, poolType, pipelining, version, proxy, ConnectorFields.tls, auth, allowHosts,
            ConnectorFields.resource, DeliveryFields.createdAt,
            DeliveryFields.modifiedAt, IgnoredField("max_inactive", because: "libcurl manages idle connections"),
            followRedirects, UnsupportedField("health_check"),
        ]
    ) { values, context in
        let address = effectiveURL(values)
        ConnectorFields.checkTLS(values, authority: address.authority, isSecure: address.isSecure, &context)
    }

    /// The connector's URL, with the scheme that its `ssl` keys require.
    static func effectiveURL(_ connector: ConfigValues) -> HTTPURL {
        var address = connector[url]
        address.isSecure = address.isSecure || ClientTLSSettings.upgradesHTTP(by: connector[ConnectorFields.tls])
        return address
    }
}

/// `parameters` of an http action.
package enum HTTPParameterFields {
    package static let method = Field(
        "method", .method, default: .post, hotReload: true, doc: "The HTTP method, in lower or upper case."
    ).with(.plain, .prominent)
    package static let path = Field(
        "path", .string, default: "", hotReload: true, doc: "Template, appended to the connector's URL.")
    package static let headers = Field(
        "headers", .headers, default: [], hotReload: true, doc: "Header templates; they override the connector's."
    ).with(.prominent)
    package static let body = Field(
        "body", .any, hotReload: true,
        doc: "A text template, or a mapping or list that becomes JSON; defaults to the whole row."
    ).with(.prominent)
    package static let maximumRetries = Field(
        "max_retries", .int(0...1000), default: 2, noEffect: "\"retry\" applies",
        doc: "Accepted for EMQX compatibility.")

    package static let all = FieldSet("parameters", [method, path, headers, body, maximumRetries])
}

/// `actions.http.<name>`. [EMQX http action]
package enum HTTPActionFields {
    package static let parameters = Field(
        group: "parameters", HTTPParameterFields.all, hotReload: true, doc: "The request.")
    package static let successStatus = Field(
        "success_status", .list(.status), default: [200...299], hotReload: true,
        doc: "Statuses that count as delivered."
    ).with(.plain)
    package static let idempotency = Field(
        "idempotency", .bool, default: true, hotReload: true, doc: "Whether requests carry their delivery id.")

    static let successWhen = Field(
        "success_when", .nonEmptyString, hotReload: true,
        doc: "A condition on status, headers and body that a response must meet to count as delivered."
    ).with(.plain)
    static let retryWhen = Field(
        "retry_when", .nonEmptyString, hotReload: true,
        doc: "A condition like success_when that marks an error as passing: the rows wait until it ends."
    ).with(.plain)
    static let idempotencyParameter = Field(
        "idempotency_parameter", .nonEmptyString, hotReload: true,
        doc: "A query parameter that carries the request's delivery id."
    ).with(.plain)
    static let compress = Field(
        "compress", .choice("none", "gzip"), default: "none", hotReload: true, doc: "Request body compression.")

    static let senders = Field(
        "senders", FieldType<SenderCount>.senders, default: .auto, hotReload: true,
        doc: "How many core nodes send replicated rows; `auto` uses all while one does not keep up."
    ).with(.plain)

    enum Sign {
        static let scheme = Field(
            "scheme", FieldType<WebhookSigner.Scheme>.choice, default: .standard,
            doc: "Standard Webhooks, GitHub's, or that of a DingTalk or Feishu robot."
        )
        static let secret = Field("secret", .secret, .required, doc: "whsec_ and base64, or any text.")
        static let previousSecret = Field("previous_secret", .secret, doc: "A second secret, used during rotation.")
        static let covers = Field(
            "covers", FieldType<WebhookSigner.Coverage>.choice,
            doc: "Which form of a compressed body is signed; the standard scheme signs both by default.")
        static let all = FieldSet("sign", [scheme, secret, previousSecret, covers]) { values, context in
            let keys: [(any ConfigField, SecretString?)] = [
                (secret, values[secret]), (previousSecret, values[previousSecret]),
            ]
            for (field, key) in keys where ["whsk_", "whpk_"].contains(key?.revealed.prefix(5) ?? "") {
                context.report(
                    values.problem(
                        .unusableSecret, "this is an Ed25519 key, but requests are signed with HMAC-SHA256",
                        severity: .warning,
                        hint: "use a shared secret, which starts with whsec_", at: field))
            }
            if values[scheme] == .standard, WebhookSigner.looksEncoded(values[secret].revealed) {
                context.report(
                    values.problem(
                        .conflict,
                        "the secret looks like base64 but lacks whsec_, so its text is the key; Standard Webhooks libraries decode it",
                        severity: .warning,
                        hint: "prefix it with whsec_, unless the receiver uses the text as it is", at: secret))
            }
            if values[scheme] != .standard, values[previousSecret]?.isEmpty == false {
                context.report(
                    values.problem(
                        .conflict,
                        "the scheme \(values[scheme].rawValue) carries one signature, so it cannot use \"previous_secret\"",
                        hint: "remove it, and change the secret here and at the receiver together", at: previousSecret))
            }
        }
    }
    static let sign = Field("sign", .object(Sign.all), hotReload: true, doc: "Signs each request with HMAC-SHA256.")

    enum Batch {
        static let envelope = Field(
            "envelope", .any, doc: "A mapping or text around the rows of each request, with ${rows} in their place.")
        static let all = FieldSet("batch", DeliveryFields.Batch.all.fields + [envelope]) { values, context in
            do throws(SinkFailure) {
                guard let size = try readEnvelope(values)?.byteCount,
                    size >= values[DeliveryFields.Batch.maximumBytes].bytes
                else { return }
                throw SinkFailure("it leaves no room for rows; raise \"max_bytes\"")
            } catch { context.report(values.problem(.badValue, "batch.envelope: \(error.reason)", at: envelope)) }
        }

        static func readEnvelope(_ values: ConfigValues) throws(SinkFailure) -> BatchEnvelope? {
            guard let node = values[envelope] else { return nil }
            return try BatchEnvelope(node, format: values[DeliveryFields.Batch.format])
        }
    }
    static let batch = Field(group: "batch", Batch.all, hotReload: true, doc: DeliveryFields.batch.doc).with(.plain)

    package static let all = FieldSet(
        "actions.http",
        [
            DeliveryFields.connector, DeliveryFields.enable, parameters, successStatus, successWhen, retryWhen,
            idempotency,
            idempotencyParameter,
            DeliveryFields.timeout,
            sign, compress, DeliveryFields.description, DeliveryFields.tags, DeliveryFields.createdAt,
            DeliveryFields.modifiedAt, DeliveryFields.retry, DeliveryFields.replicableBuffer, DeliveryFields.order,
            DeliveryFields.orderKey, batch, DeliveryFields.breaker, DeliveryFields.resource,
            DeliveryFields.templates, DeliveryFields.rateLimit, senders, DeliveryFields.deadLetter,
            UnsupportedField("format", accepts: "plain"), ReplyFields.reply,
        ]
    ) { values, context in
        DeliveryFields.check(values, &context)
        ReplyFields.check(action: values, &context)
        if let keys = values[sign], keys[Sign.scheme] == .github, keys[Sign.covers] == nil, values[compress] == "gzip" {
            context.report(
                values.problem(
                    .conflict,
                    "the scheme github carries one signature, which covers the body before it is compressed",
                    severity: .warning,
                    hint:
                        "set sign.covers to compressed, or to uncompressed if the receiver decompresses before it verifies",
                    at: compress))
        }
    }

    static let responseColumns: Set = ["status", "headers", "body"]

    static let conditions = [successWhen, retryWhen]

    static func conditionProblems(of action: SinkConfiguration) -> [ConfigProblem] {
        conditions.flatMap { field in
            (compile(field, in: action.values, version: action.version)?.diagnostics ?? []).map { finding in
                action.values.problem(
                    ProblemCode(finding.code.rawValue), "\(field.name): \(finding.message)",
                    severity: finding.severity == .error ? .error : .warning, hint: finding.hint, at: field)
            }
        }
    }

    /// Nil if the condition is not set.
    static func compile(
        _ field: Field<String?>, in values: ConfigValues, version: RuleVersion
    ) -> (condition: RowCondition?, diagnostics: [Diagnostic])? {
        guard let text = values[field], let node = values.node(field) else { return nil }
        return RowCondition.compile(
            text, ruleID: "", outputs: responseColumns, secrets: node.secretSpans, version: version)
    }
}

extension FieldType where Value == HTTPMethod {
    static var method: FieldType {
        .scalar("one of \(HTTPMethod.allCases.map(\.rawValue).joined(separator: ", "))", show: { $0.rawValue }) {
            text, _ in
            HTTPMethod(rawValue: text.lowercased())
        }
    }
}

extension FieldType where Value == SenderCount {
    static var senders: FieldType {
        .scalar(
            "auto, or a number from 1 to \(SenderCount.limit)",
            show: { if case .fixed(let count) = $0 { "\(count)" } else { "auto" } }
        ) { text, _ in
            text == "auto" ? .auto : Int(text).flatMap { (1...SenderCount.limit).contains($0) ? .fixed($0) : nil }
        }
    }
}

extension FieldType where Value == ClosedRange<Int> {
    /// `404` or `5xx`.
    static var status: FieldType {
        .scalar(
            "a status such as 404 or 5xx", show: { $0.count == 100 ? "\($0.lowerBound / 100)xx" : "\($0.lowerBound)" }
        ) { text, _ in
            HTTPStatusSet.range(text)
        }
    }
}
