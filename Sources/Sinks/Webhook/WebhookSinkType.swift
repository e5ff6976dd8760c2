import ConfigSchema
import Dispatcher
import RowQueue
import RuleEngine

/// `actions.http` and `connectors.http`. [EMQX http action]
struct WebhookSinkType: SinkType {
    private typealias Parameters = HTTPParameterFields

    let name = "http"
    let aliases = ["webhook"]
    let label = SinkLabel("Webhook", "Sends rows as HTTP requests.", inlineName: "webhook")
    var connectorFields: FieldSet? { HTTPConnectorFields.all }
    var actionFields: FieldSet { HTTPActionFields.all }
    let probeParameters: [String: String]? = [:]
    let conditions = HTTPActionFields.conditions.map { (key: $0.name, columns: HTTPActionFields.responseColumns) }

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        let (connector, parameters) = (action.requiredConnector, action.values[HTTPActionFields.parameters])
        return [
            connector.node(HTTPConnectorFields.url), connector.node(HTTPConnectorFields.headers),
            parameters.node(Parameters.path), parameters.node(Parameters.headers), body(action),
            action.values.node(DeliveryFields.orderKey),
        ]
    }

    func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON? {
        let settings = WebhookSettings(request: action)
        guard settings.bodyFormat == .json, let body = body(action) else { return nil }
        return ExpectedJSON(body, because: "its content-type is \(settings.contentType)", requiresEscaping: true)
    }

    /// Where the body disagrees with the method or the content type.
    func problems(_ action: SinkConfiguration) -> [ConfigProblem] {
        let settings = WebhookSettings(request: action)
        var problems = HTTPActionFields.conditionProblems(of: action) + shapeErrors(action, settings)
        func warn(_ node: YAMLNode?, _ message: String, _ hint: String) {
            if let node { problems.append(node.problem(.conflict, message, severity: .warning, hint: hint)) }
        }
        guard settings.method.hasBody else {
            // EMQX's dashboard writes an empty body whatever the method.
            if body(action)?.text != "" {
                warn(
                    body(action), "the body is not sent with method \(settings.method.rawValue)",
                    "use post, put or patch, or put the values into the path's query")
            }
            return problems
        }
        let type = settings.contentType.lowercased()
        switch (settings.body, settings.bodyFormat) {
        case (.text(let text), .form) where action.version.hasExtensions && Self.hasUnencodedValue(form: text):
            warn(
                body(action), "an & or + in a value changes the meaning of this form",
                "write the body as a mapping, or each value as ${url:name}")
        case (.json(.array), .form):
            warn(body(action), "a list is sent as JSON, but the content-type is a form", "write the body as a mapping")
        case (.json, .other) where type.contains("multipart/") || type.contains("xml"):
            warn(body(action), "the body is sent as JSON, but the content-type is \(type)", "write the body as text")
        default: break
        }
        let batch = action.values[DeliveryFields.batch]
        if settings.bodyFormat == .form, batch[DeliveryFields.Batch.maximumMessages] ?? 1 > 1 {
            warn(batch.node, "forms cannot be batched, so each row is sent alone", "remove batch, or send JSON")
        }
        return problems
    }

    /// Where an envelope or a signature needs a kind of body that the requests do not have.
    private func shapeErrors(_ action: SinkConfiguration, _ settings: WebhookSettings) -> [ConfigProblem] {
        let batch = action.values[HTTPActionFields.batch]
        // The fields have refused an envelope that cannot be read.
        let envelope = try? HTTPActionFields.Batch.readEnvelope(batch)
        let hasDocument = settings.method.hasBody && settings.bodyFormat != .form
        if envelope != nil, !hasDocument {
            return [
                batch.problem(
                    .conflict, "forms and requests without a body cannot have an envelope",
                    hint: "remove it, or send JSON with post, put or patch", at: HTTPActionFields.Batch.envelope)
            ]
        }
        guard let sign = action.values[HTTPActionFields.sign], sign[HTTPActionFields.Sign.scheme] == .feishu else {
            return []
        }
        let rows =
            batch[DeliveryFields.Batch.maximumMessages]
            ?? action.values[DeliveryFields.resource][DeliveryFields.Resource.batchSize] ?? 1
        let isObject = envelope?.isJSONObject ?? (rows == 1 && body(action)?.kind != .sequence)
        guard !hasDocument || !isObject else { return [] }
        return [
            sign.problem(
                .conflict, "Feishu's signature goes into the body, which must be one JSON object",
                hint: "post a mapping as JSON, without batches", at: HTTPActionFields.Sign.scheme)
        ]
    }

    var sharedThread: SinkDefinition.SharedThread? { .http }
    var responseClasses: [String]? { ResponseJudge.classes }

    func destination(_ action: SinkConfiguration) -> String {
        [
            action.requiredConnector.node(HTTPConnectorFields.url),
            action.values[HTTPActionFields.parameters].node(Parameters.path),
        ]
        .compactMap { $0?.writtenJSON }.joined()
    }

    func credentials(_ action: SinkConfiguration) -> String {
        [
            action.requiredConnector.node(HTTPConnectorFields.auth),
            action.requiredConnector.node(HTTPConnectorFields.headers),
            action.values[HTTPActionFields.parameters].node(Parameters.headers),
            action.values.node(HTTPActionFields.sign),
        ]
        .compactMap { $0?.writtenJSON }.joined()
    }

    func maskedURL(_ action: SinkConfiguration) -> String? {
        let (connector, parameters) = (action.requiredConnector, action.values[HTTPActionFields.parameters])
        let url = connector.node(HTTPConnectorFields.url).flatMap { TemplateMask.masked($0, key: "url").text } ?? ""
        let path = parameters.node(Parameters.path).flatMap { TemplateMask.masked($0, key: "path").text } ?? ""
        guard let parts = url.wholeMatch(of: #/(\w+://)?(?:[^/?#]*@)?([^/?#]*)(.*)/#) else { return nil }
        let isUpgraded = ClientTLSSettings.upgradesHTTP(by: connector[ConnectorFields.tls])
        let scheme: Substring = isUpgraded && parts.1 != nil ? "https://" : parts.1 ?? "http://"
        let text = scheme + parts.2 + WebhookURL.join(String(parts.3), path)
        return SecretMask.none.masking(url: TemplateMask.shown(url: String(text)))
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        let settings = WebhookSettings(request: action)
        let url = HTTPConnectorFields.effectiveURL(action.requiredConnector)
        var templates = [(name: "path", text: WebhookURL.join(url.path, settings.path))]
        templates += settings.uniqueHeaders.map { ("headers.\($0.name)", $0.value) }
        if settings.method.hasBody { templates += body(action).map { Self.texts($0, "body") } ?? [("body", "${.}")] }
        if let envelope = action.values[HTTPActionFields.batch].node(HTTPActionFields.Batch.envelope) {
            templates += Self.texts(TemplateMask.masked(envelope, key: "envelope"), "batch.envelope")
        }
        var target = "\(settings.method.rawValue.uppercased()) \(url.origin)"
        if let reply = action.values[ReplyFields.reply] {
            target += reply[ReplyFields.topic] == nil ? ", with a reply to the Response Topic" : ", with a reply"
            templates += ReplyFields.templates(reply).flatMap {
                Self.texts(TemplateMask.masked($0.node, key: $0.name), "reply.\($0.name)")
            }
        }
        return (target, templates)
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        var worker = WorkerSettings.webhook
        // The device that asked has stopped waiting by then.
        if action.values[ReplyFields.reply] != nil { worker.maxAge = .seconds(3600) }
        worker.readDelivery(action, environment)
        worker.senders = action.values[HTTPActionFields.senders]
        return try .webhook(action.name, WebhookSettings(action), worker: worker)
    }

    private func body(_ action: SinkConfiguration) -> YAMLNode? {
        action.values[HTTPActionFields.parameters].node(Parameters.body)
    }

    /// Whether `name=${value}` occurs. A lone placeholder may be a whole form already.
    private static func hasUnencodedValue(form text: String) -> Bool {
        let bytes = Array(text.utf8)
        return text.contains("=")
            && Template.compile(text, version: .v1).placeholders.contains { placeholder in
                let written = bytes[placeholder.span]
                return placeholder.kind != .meta && !written.starts(with: "${url:".utf8)
                    && !written.starts(with: "${hex:".utf8)
            }
    }

    /// The texts in a body, each with its path.
    private static func texts(_ node: YAMLNode, _ path: String) -> [(name: String, text: String)] {
        switch node.content {
        case .scalar(let text): [(path, text)]
        case .sequence(let items): items.enumerated().flatMap { texts($1, "\(path)[\($0 + 1)]") }
        case .mapping(let entries): entries.flatMap { texts($0.value, "\(path).\($0.name)") }
        }
    }
}
