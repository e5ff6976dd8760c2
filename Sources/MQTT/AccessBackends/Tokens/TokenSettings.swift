import Access
import ConfigSchema

/// The keys of the authenticator `jwt`.
struct TokenSettings: Sendable {
    enum Place: String, Sendable, CaseIterable { case password, username }
    enum Algorithm: String, Sendable, CaseIterable {
        case hmac = "hmac-based"
        case publicKey = "public-key"
    }

    var place: Place
    /// Whether a token that is the user name stays the user name.
    var keepsUsername: Bool
    var algorithm: Algorithm
    var secret: SecretString?
    var secretIsBase64: Bool
    /// PEM text, or the path of a file with it.
    var publicKey: String?
    /// A file or URL with a JWK set; nil without `use_jwks`.
    var keySet: String?
    var refreshInterval: Duration
    /// Of the request for the JWK set.
    var headers: [(name: String, value: String)]
    /// Claim → text with placeholders.
    var claims: [(name: String, value: String)]
    var verifiesSubject: Bool
    var aclClaim: String
    var disconnectsAfterExpiry: Bool
    var tls: ClientTLSSettings

    init(_ keys: KeySection) {
        place = keys.declare(
            "from", FieldType<Place>.choice.with(.prominent), default: .password, doc: "The field with the token.")
        keepsUsername = keys.declare(
            "keep_token_as_username", .bool, default: false, emqx: .absent,
            doc:
                "With `from: username`: whether access rules, services and SQL rules see the token, as in EMQX, instead of its `sub`."
        )
        let algorithm = Field(
            "algorithm", FieldType<Algorithm>.choice, default: .hmac,
            doc: "HS256, HS384, HS512 with a secret; RS256, RS384, RS512, ES256, ES384 with a public key."
        ).with(.prominent)
        self.algorithm = keys.declare(algorithm)
        let useJWKS = Field("use_jwks", .bool, default: false, doc: "Whether the keys come from a JWK set.").with(
            .prominent)
        let usesKeySet = keys.declare(useJWKS)
        let secret = Field("secret", .secret, doc: "The HMAC secret.").only(
            when: algorithm, is: Algorithm.hmac.rawValue)
        self.secret = keys.declare(secret)
        secretIsBase64 = keys.declare("secret_base64_encoded", .bool, default: false, doc: "The secret is Base64.")
        let publicKey = Field("public_key", .nonEmptyString, doc: "The key as PEM text, or the path of a PEM file.")
            .with(.prominent, .multiline).only(when: algorithm, is: Algorithm.publicKey.rawValue)
        self.publicKey = keys.declare(publicKey)
        let endpoint = Field("endpoint", .url(.nonEmptyString).with(.destination), doc: "The JWK set: a URL or a file.")
            .with(.prominent).only(when: useJWKS, is: "true")
        let location = keys.declare(endpoint)
        refreshInterval = keys.declare(
            "refresh_interval", .durationOrSeconds(.seconds(1) ... .seconds(86_400)), default: .seconds(300),
            doc: "Refresh interval of the JWK set. An unknown `kid` triggers one at most every 10 s.")
        headers = keys.declare("headers", .headers, default: [], doc: "Headers of the JWK set request.").map {
            ($0.name, $0.value)
        }
        claims = keys.declare(
            "verify_claims", Self.claimsType, default: [],
            doc: "Claims and their required values; placeholders are allowed."
        ).map { ($0.name, $0.value) }
        verifiesSubject = keys.declare(
            "verify_sub", .bool, default: true, emqx: .absent,
            doc: "Whether the user name must be the token's `sub`, unless `verify_claims` checks one of the two.")
        aclClaim = keys.declare("acl_claim_name", .nonEmptyString, default: "acl", doc: "The claim with the rules.")
        disconnectsAfterExpiry = keys.declare(
            "disconnect_after_expire", .bool, default: true,
            doc: "Whether the client is disconnected when its token expires; if not, it loses the token's permissions.")
        tls = ClientTLSSettings(keys.group("ssl", doc: "TLS settings for the endpoint."))
        keySet = usesKeySet ? location.map(tls.securing) : nil
        keys.accept(
            IgnoredField("pool_size", because: "one request fetches the JWK set"),
            UnsupportedField("on_missing_jwt", accepts: "ignore"))
        keys.check { values, context in
            if values[useJWKS] {
                if values[endpoint] == nil {
                    context.report(values.problem(.missingKey, "use_jwks needs \"endpoint\"", at: useJWKS))
                }
            } else if values[algorithm] == .hmac, values[secret]?.isEmpty ?? true {
                context.report(
                    values.problem(.missingKey, "algorithm hmac-based needs \"secret\"", at: algorithm))
            } else if values[algorithm] == .publicKey, values[publicKey] == nil {
                context.report(
                    values.problem(.missingKey, "algorithm public-key needs \"public_key\"", at: algorithm))
            }
        }
    }

    /// Whether the token's `sub` decides the user name of a client that sends the token as its password.
    var bindsUsername: Bool {
        verifiesSubject && place == .password && !claims.contains { $0.name == "sub" }
            && !AccessTemplate.placeholders(in: claims.map(\.value)).contains(.username)
    }

    /// A mapping, or a list of `{name, value}`. [EMQX jwt: verify_claims]
    private static let claimsType = FieldType<[Named<String>]>("a mapping of claims to strings", show: { _ in "{}" }) {
        node, context in
        guard let items = node.items else { return FieldType.map(.string).read(node, &context) }
        var claims: [Named<String>] = []
        for item in items {
            guard let name = item["name"]?.text, let value = item["value"]?.text else {
                context.reportWrongType(item, "a mapping with \"name\" and \"value\"")
                return nil
            }
            claims.append(Named(name: name, value: value, key: item))
        }
        return claims
    }
}
