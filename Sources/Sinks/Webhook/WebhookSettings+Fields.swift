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
        self.init(url: Connector.effectiveURL(connector).description)
        method = parameters[HTTPParameterFields.method]
        path = parameters[HTTPParameterFields.path]
        headers = (connector[Connector.headers] + parameters[HTTPParameterFields.headers]).map { ($0.name, $0.value) }
        body = HTTPBodySource(parameters[HTTPParameterFields.body])
        ruleVersion = action.version
        missing = action.values[DeliveryFields.templates]
    }

    init(_ action: SinkConfiguration) throws(SinkFailure) {
        self.init(request: action)
        let (connector, values) = (action.requiredConnector, action.values)
        readConnection(connector)
        readAuthentication(connector[Connector.auth])
        connectTimeout =
            values[DeliveryFields.timeout][DeliveryFields.Timeout.connect] ?? connector[Connector.connectTimeout]
        totalTimeout = values[DeliveryFields.timeout][DeliveryFields.Timeout.total]
        let retry = values[DeliveryFields.retry]
        policy.success = HTTPStatusSet(values[Action.successStatus])
        policy.retried = HTTPStatusSet(retry[DeliveryFields.Retry.onStatus])
        listsRetriedStatuses = retry.isSet(DeliveryFields.Retry.onStatus)
        policy.retriesTransportFailures = retry[DeliveryFields.Retry.onNetworkError]
        policy.onUnauthorized = retry[DeliveryFields.Retry.onAuthError]
        successCondition = Action.compile(Action.successWhen, in: values, version: action.version)?.condition
        retryCondition = Action.compile(Action.retryWhen, in: values, version: action.version)?.condition
        idempotencyParameter = values[Action.idempotencyParameter]
        envelope = try Action.Batch.readEnvelope(values[Action.batch])
        sendsDeliveryID = values[Action.idempotency]
        compresses = values[Action.compress] == "gzip"
        interpolatedSecrets = action.secrets
        if let keys = values[ReplyFields.reply] {
            reply = try WebhookReply(keys, version: ruleVersion, missing: missing)
        }
        if let sign = values[Action.sign] {
            let previous = sign[Action.Sign.previousSecret].flatMap { $0.isEmpty ? nil : [$0] } ?? []
            signer = try WebhookSigner(sign[Action.Sign.scheme], secrets: [sign[Action.Sign.secret]] + previous)
            signer?.coverage = sign[Action.Sign.covers]
            if values[Action.successWhen] == nil, let implied = sign[Action.Sign.scheme].successCondition {
                successCondition =
                    RowCondition.compile(implied, ruleID: "", outputs: Action.responseColumns, version: .v2).condition
            }
        }
    }

    private mutating func readConnection(_ connector: ConfigValues) {
        poolSize = connector[Connector.poolSize]
        version = connector[Connector.version]
        proxy = connector[Connector.proxy]
        allowHosts = connector[Connector.allowHosts]
        maxRedirects = connector[Connector.followRedirects]
        tls = ClientTLS(connector[ConnectorFields.tls])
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
