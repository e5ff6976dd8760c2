import Buffers
package import ConfigSchema
package import Dispatcher
package import HTTPClient
package import RowQueue
package import RuleEngine

package enum HTTPMethod: String, Sendable, CaseIterable {
    case get, post, put, patch, delete

    package var hasBody: Bool { self != .get && self != .delete }
}

/// What a request's body is made of.
package enum HTTPBodySource: Sendable {
    /// The whole row.
    case row
    case text(String)
    case json(JSONTemplateNode)
}

/// The kind of body that a content type announces.
enum BodyFormat {
    case json, form, other

    init(contentType: String) {
        let type = contentType.lowercased()
        if type.hasSubstring("${") {
            self = .other
        } else {
            self = type.hasSubstring("json") ? .json : type.hasSubstring("x-www-form-urlencoded") ? .form : .other
        }
    }
}

/// [RFC 6749 §4.4]
package struct OAuth2Settings: Sendable {
    /// Where the client's id and secret go. [RFC 6749 §2.3.1]
    package enum CredentialsPlace: String, Sendable, CaseIterable { case header, body }

    package var tokenURL: String
    package var clientID: String
    package var clientSecret: SecretString
    package var scope: String?
    package var audience: String?
    package var caFile: String?
    package var credentialsPlace = CredentialsPlace.header

    var address: HTTPAddress {
        get throws(SinkFailure) {
            do { return try HTTPAddress(tokenURL) } catch { throw SinkFailure("token_url: \(error.reason)") }
        }
    }
}

package enum WebhookAuthentication: Sendable {
    case none
    case basic(username: String, password: SecretString)
    case bearer(SecretString)
    case oauth2(OAuth2Settings)
}

/// A webhook: EMQX's connector and action together.
package struct WebhookSettings: Sendable {
    /// `scheme://host[:port][/path]`. A query may follow if ``path`` is empty. Path and query may hold placeholders.
    package var url: String
    package var method = HTTPMethod.post
    /// Appended to the URL's path with one slash between; `?…` as it is.
    package var path = ""
    /// The connector's, then the action's, which replace those of the same name in any letter case.
    package var headers: [(name: String, value: String)] = []
    package var body = HTTPBodySource.row
    package var ruleVersion = RuleVersion.v1
    package var missing = MissingPolicy.compat
    /// The most HTTP/1.1 connections; nil for as many as the worker's window allows.
    package var poolSize: Int?
    package var version = HTTPVersionChoice.auto
    package var tls = ClientTLS()
    package var authentication = WebhookAuthentication.none
    package var proxy = ""
    /// Hosts that may resolve to private addresses.
    package var allowHosts: [String] = []
    package var connectTimeout: Duration = .seconds(15)
    package var totalTimeout: Duration = .seconds(30)
    package var policy = HTTPRetryPolicy()
    /// Whether the user has written `retry.on_status`, so that no other status is retried.
    package var listsRetriedStatuses = false
    /// A condition over `status`, `headers` and `body` that a successful status must meet too.
    package var successCondition: RowCondition?
    /// A condition over the same that marks an error as passing.
    package var retryCondition: RowCondition?
    /// The query parameter that carries a request's id.
    package var idempotencyParameter: String?
    var envelope: BatchEnvelope?
    /// Whether `Idempotency-Key` and `webhook-id` are sent.
    package var sendsDeliveryID = true
    package var signer: WebhookSigner?
    package var compresses = false
    package var maxRedirects = 0
    /// The longest delay that a token service may ask for.
    var maxRetryAfter = Duration.seconds(3600)
    /// What variables and files brought into the rule files.
    package var interpolatedSecrets: SecretValues?

    /// Nil unless the responses are published.
    var reply: WebhookReply?

    /// For requests whose headers name no content type.
    var defaultContentType = "application/json"

    package init(url: String) { self.url = url }

    /// The last header of each name.
    var uniqueHeaders: [(name: String, value: String)] {
        headers.reversed().uniqued { $0.name.lowercased() }.reversed()
    }

    var contentType: String { headers.last { $0.name.lowercased() == "content-type" }?.value ?? defaultContentType }

    var bodyFormat: BodyFormat { BodyFormat(contentType: contentType) }

    /// The bytes that a body has besides its rows.
    var addedBodyBytes: Int {
        (envelope?.byteCount ?? 0) + (signer?.scheme == .feishu ? WebhookSigner.maxBodyBytes : 0)
    }

    /// The values that must not be shown, with the parts of them that a receiver may echo.
    var secrets: [String] {
        var secrets = interpolatedSecrets?.maskedValues ?? []
        // A URL is taken apart, and its origin is normalised.
        secrets += secrets.compactMap { $0.wholeMatch(of: #/\w+://[^/?]*[/?](.{8,})/#).map { String($0.1) } }
        // A service may quote the token alone.
        secrets += secrets.filter { $0.contains("://") }.flatMap { url in
            url.split { "/?&=".contains($0) }.dropFirst(2).filter { $0.count >= 16 }.map(String.init)
        }
        secrets += (url + path).matches(of: #/[?&]([\w-]+)=([^&]{8,})/#).compactMap {
            CredentialName.isOne(String($0.1)) ? String($0.2) : nil
        }
        secrets += headers.filter { CredentialName.isOne($0.name) }.flatMap {
            [$0.value, String($0.value.drop { $0 != " " }.dropFirst())]
        }
        switch authentication {
        case .none: break
        case .basic(let username, let password):
            secrets += [password.revealed, Base64.encode(Array("\(username):\(password.revealed)".utf8))]
        case .bearer(let token): secrets.append(token.revealed)
        case .oauth2(let oauth):
            let pair = [oauth.clientID, oauth.clientSecret.revealed].map(PercentEncoding.encode(_:))
            secrets += [oauth.clientSecret.revealed, Base64.encode(Array(pair.joined(separator: ":").utf8))]
        }
        return secrets
    }

    /// What depends on the node.
    func check() throws(SinkFailure) {
        do { try tls.checkFiles() } catch { throw SinkFailure(error.reason) }
        if case .oauth2(let oauth) = authentication { _ = try oauth.address }
    }

    /// How to connect to an address with these settings.
    func endpoint(_ address: HTTPAddress) -> HTTPEndpoint {
        var endpoint = HTTPEndpoint(address)
        endpoint.tls = tls
        endpoint.version = version
        endpoint.proxy = proxy
        endpoint.addressGuard = AddressGuard(host: address.host, allowHosts: allowHosts)
        return endpoint
    }
}

extension HTTPLoop: Poller {}

extension SinkDefinition.SharedThread {
    /// Its poller is an ``HTTPLoop``.
    static let http = Self("sink-webhooks") { () throws(SinkFailure) in
        do throws(HTTPSetupError) { return try HTTPLoop() } catch { throw SinkFailure(error.reason) }
    }
}

extension SinkDefinition {
    /// A webhook. [EMQX rule-sql: http action]
    /// - Throws: what is wrong with the settings.
    package static func webhook(
        _ name: String, _ settings: WebhookSettings, worker: WorkerSettings = .webhook
    ) throws(SinkFailure) -> SinkDefinition {
        var (settings, worker) = (settings, worker)
        settings.maxRetryAfter = worker.retry.respectsRetryAfter ? worker.retry.maxRetryAfter : .zero
        worker.poolSize = settings.poolSize
        // Neither a form nor a request without a body has room for a second row.
        if !settings.method.hasBody || settings.bodyFormat == .form { worker.batch.maxMessages = 1 }
        // A row's length includes its frame, which leaves room for the brackets and commas.
        worker.batch.maxBytes = max(1, worker.batch.maxBytes - settings.addedBodyBytes)
        if worker.batch.isJoined || settings.envelope != nil, worker.batch.format == .ndjson {
            settings.defaultContentType = "application/x-ndjson"
        }
        let renderer = try WebhookRenderer(settings)
        var definition = SinkDefinition(name: name, type: "http", worker: worker, renderer: renderer) {
            [batches = worker.batch] context throws(SinkFailure) in try WebhookSink(renderer, batches, context)
        }
        definition.thread = .http
        definition.check = { () throws(SinkFailure) in try renderer.settings.check() }
        definition.reply = settings.reply
        definition.responseClasses = ResponseJudge.classes
        if renderer.url.address.isSecure { definition.clientCertificateFile = settings.tls.certificateFile }
        definition.origin = renderer.url.address.origin
        return definition
    }
}

extension WorkerSettings {
    /// A webhook's defaults.
    package static let webhook: WorkerSettings = {
        var settings = WorkerSettings()
        settings.inflightWindow = 512
        settings.batchesAreRequests = true
        settings.judgesRows = true
        settings.keepsExpiredRows = true
        return settings
    }()
}
