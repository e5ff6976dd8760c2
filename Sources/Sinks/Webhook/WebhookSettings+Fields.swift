import ConfigSchema
import HTTPClient
import RowQueue
import RuleEngine

extension WebhookSettings {
    private typealias Connector = HTTPConnectorFields
    private typealias Action = HTTPActionFields

    /// Only what the request is rendered from.
    init(request action: SinkConfiguration) {
        let (connector, parameters) = (action.requiredConnector, action.values[Action.parameters])
        self.init(url: connector[Connector.url].description)
        method = parameters[HTTPParameterFields.method]
        path = parameters[HTTPParameterFields.path]
        headers = (connector[Connector.headers] + parameters[HTTPParameterFields.headers]).map { ($0.name, $0.value) }
        body = HTTPBodySource(parameters[HTTPParameterFields.body])
        extensions = action.extensions
        missing = action.values[DeliveryFields.templates]
    }

    init(_ action: SinkConfiguration) throws(SinkFailure) {
        self.init(request: action)
        let (connector, values) = (action.requiredConnector, action.values)
        readConnection(connector)
        readAuthentication(connector[Connector.auth])
        connectTimeout = values[Action.timeout][Action.Timeout.connect] ?? connector[Connector.connectTimeout]
        totalTimeout = values[Action.timeout][Action.Timeout.total]
        let retry = values[DeliveryFields.retry]
        policy.success = HTTPStatusSet(values[Action.successStatus])
        policy.retried = HTTPStatusSet(retry[DeliveryFields.Retry.onStatus])
        policy.retriesTransportFailures = retry[DeliveryFields.Retry.onNetworkError]
        policy.onUnauthorized = retry[DeliveryFields.Retry.onAuthError]
        successCondition = values[Action.successWhen].flatMap { Action.compile(successWhen: $0).condition }
        sendsDeliveryID = values[Action.idempotency]
        compresses = values[Action.compress] == "gzip"
        interpolatedSecrets = action.secrets
        if let sign = values[Action.sign] {
            let previous = sign[Action.Sign.previousSecret].flatMap { $0.isEmpty ? nil : [$0] } ?? []
            signer = try WebhookSigner(sign[Action.Sign.scheme], secrets: [sign[Action.Sign.secret]] + previous)
        }
    }

    private mutating func readConnection(_ connector: ConfigValues) {
        poolSize = connector[Connector.poolSize]
        version = connector[Connector.version]
        proxy = connector[Connector.proxy]
        allowHosts = connector[Connector.allowHosts]
        maxRedirects = connector[Connector.followRedirects]
        tls = ClientTLS(connector[Connector.tls])
    }

    private mutating func readAuthentication(_ values: ConfigValues) {
        if let basic = values[Connector.Auth.basic] {
            authentication = .basic(
                username: basic[Connector.Basic.username], password: basic[Connector.Basic.password])
        } else if let token = values[Connector.Auth.bearer] {
            authentication = .bearer(token)
        } else if let oauth = values[Connector.Auth.oauth2] {
            typealias Fields = Connector.OAuth2
            authentication = .oauth2(
                OAuth2Settings(
                    tokenURL: oauth[Fields.tokenURL].description, clientID: oauth[Fields.clientID],
                    clientSecret: oauth[Fields.clientSecret], scope: oauth[Fields.scope],
                    audience: oauth[Fields.audience], caFile: oauth[Fields.ca],
                    credentialsPlace: oauth[Fields.credentialsIn]))
        }
    }
}

extension HTTPBodySource {
    /// A text template, or a tree that becomes JSON or a form.
    init(_ node: YAMLNode?) {
        self = node.map { node in node.text.map(Self.text) ?? .json(JSONTemplateNode(node)) } ?? .row
    }
}

extension JSONTemplateNode {
    init(_ node: YAMLNode) {
        switch node.content {
        case .sequence(let items): self = .array(items.map { JSONTemplateNode($0) })
        case .mapping(let entries): self = .object(entries.map { ($0.name, JSONTemplateNode($0.value)) })
        case .scalar(let text):
            switch node.scalar {
            case .null, nil: self = .literal(.null)
            case .bool(let value): self = .literal(.boolean(value))
            case .int(let value): self = .literal(.integer(Int(value)))
            case .bigInteger(let digits): self = .literal(StoredValue(integer: digits))
            case .float(let value) where value.isFinite: self = .literal(.float(value.bitPattern))
            case .float, .string: self = .template(text)
            }
        }
    }
}

extension ClientTLS {
    /// - Parameter values: of ``HTTPConnectorFields/tls``.
    init(_ values: ConfigValues) {
        self.init()
        verifies = values[HTTPConnectorFields.TLS.verify] == .peer
        caFile = values[HTTPConnectorFields.TLS.ca]
        certificateFile = values[HTTPConnectorFields.TLS.certificate]
        keyFile = values[HTTPConnectorFields.TLS.key]
    }
}
