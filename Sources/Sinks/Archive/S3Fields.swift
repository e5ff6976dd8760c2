import Archive
import ConfigSchema
import HTTPClient
import RowQueue

/// `connectors.s3.<name>`, and an archive's `upload`, which names one. [EMQX s3 connector]
enum S3Fields {
    static let typeName = "s3"

    private static let host = Field(
        "host", .nonEmptyString.limited("a host name or address, without scheme or port", isHost), .required,
        hotReload: true, doc: "The service's host, such as s3.eu-west-1.amazonaws.com."
    ).with(.destination)
    private static let port = Field("port", .int(1...65535), .required, hotReload: true, doc: "The service's port.")
        .with(.hidden, .destination)
    private static let region = Field(
        "region", .nonEmptyString.limited("a region such as eu-west-1") { $0.allSatisfy(isNameCharacter) },
        default: "us-east-1", hotReload: true, doc: "The region used to sign requests."
    ).with(.plain)
    private static let accessMethod = Field(
        "access_method", .choice("path", "vhost"), default: "path", hotReload: true,
        doc: "Whether the bucket is in the path or in the host name.")
    private static let keyID = Field("access_key_id", .nonEmptyString, .required, hotReload: true, doc: "The key's id.")
    private static let secret = Field("secret_access_key", .secret, .required, hotReload: true, doc: "The secret key.")
    private static let requestTimeout = Field(
        "request_timeout", .duration, default: .seconds(30), doc: "Request timeout, in addition to the transfer time.")
    private static let transport = Field(
        group: "transport_options",
        FieldSet(
            "transport_options",
            [ConnectorFields.tls, HTTPConnectorFields.connectTimeout, requestTimeout]
                + ["pool_size", "pool_type", "enable_pipelining", "max_retries", "ipv6_probe"].map {
                    IgnoredField($0, because: "files are uploaded one at a time, and retried until they succeed").with(
                        .plain)
                }),
        hotReload: true, doc: "TLS and timeouts. TLS is on by default for port 443."
    ).with(.hidden)

    static let connector = FieldSet(
        "connectors.s3",
        [
            host, port, region, accessMethod, keyID, secret, transport, HTTPConnectorFields.proxy,
            HTTPConnectorFields.allowHosts, DeliveryFields.enable, DeliveryFields.description, DeliveryFields.tags,
        ]
    ) { values, context in
        if values[secret].isEmpty { context.report(values.problem(.badValue, "the secret is empty", at: secret)) }
        ConnectorFields.TLS.checkServerName(
            values[transport][ConnectorFields.tls], authority: values[host], &context)
    }

    static let connectorName = Field("connector", .nonEmptyString, .required, doc: "The name of an s3 connector.")
    private static let bucket = Field(
        "bucket", .nonEmptyString.limited("a bucket's name") { $0.allSatisfy(isNameCharacter) && $0.first != "." },
        .required, doc: "The bucket; it must already exist.")
    private static let prefix = Field(
        "prefix", .string.limited("folders of letters, digits and - _ . =, such as plant-1/", isPrefix), default: "",
        doc: "The key prefix of the objects in the bucket.")
    static let upload = FieldSet("upload", [connectorName, bucket, prefix])

    static func target(_ upload: ConfigValues, connector: ConfigValues) throws(SinkFailure) -> UploadTarget {
        let ssl = connector[transport][ConnectorFields.tls]
        let isSecure =
            ssl.isSet(ConnectorFields.TLS.enable) ? ssl[ConnectorFields.TLS.enable] : connector[port] == 443
        let isInPath = connector[accessMethod] == "path"
        let name =
            connector[host].contains(":") && !connector[host].hasPrefix("[") ? "[\(connector[host])]" : connector[host]
        let authority = (isInPath ? "" : upload[bucket] + ".") + name + ":\(connector[port])"
        let url = "\(isSecure ? "https" : "http")://\(authority)" + (isInPath ? "/" + upload[bucket] : "")
        let address: HTTPAddress
        do { address = try HTTPAddress(url) } catch {
            throw SinkFailure("the bucket has no valid URL: \(error.reason)")
        }
        var endpoint = HTTPEndpoint(address)
        endpoint.version = .http1
        endpoint.tls = ClientTLS(ssl)
        endpoint.proxy = connector[HTTPConnectorFields.proxy]
        endpoint.addressGuard = AddressGuard(
            host: name.lowercased(), allowHosts: connector[HTTPConnectorFields.allowHosts])
        let folder = upload[prefix].isEmpty || upload[prefix].hasSuffix("/") ? upload[prefix] : upload[prefix] + "/"
        var target = UploadTarget(
            endpoint: endpoint, url: url, bucket: upload[bucket], prefix: folder,
            signing: .init(
                region: connector[region], service: "s3", keyID: connector[keyID], secret: connector[secret].revealed))
        target.connectTimeout = connector[transport][HTTPConnectorFields.connectTimeout]
        target.requestTimeout = connector[transport][requestTimeout]
        target.isEnabled = connector[DeliveryFields.enable]
        return target
    }

    @Sendable private static func isNameCharacter(_ character: Character) -> Bool {
        character.isASCII && (character.isLetter || character.isNumber || "-_.".contains(character))
    }

    @Sendable private static func isHost(_ text: String) -> Bool {
        text.allSatisfy(isNameCharacter)
            || text.count { $0 == ":" } > 1 && text.allSatisfy { $0.isHexDigit || "[]:.".contains($0) }
    }

    @Sendable private static func isPrefix(_ text: String) -> Bool {
        let folders = (text.hasSuffix("/") ? text.dropLast() : text[...]).split(
            separator: "/", omittingEmptySubsequences: false)
        return text.isEmpty
            || text.utf8.count <= 256
                && folders.allSatisfy { folder in
                    !["", ".", ".."].contains(folder)
                        && folder.allSatisfy { $0.isLetter || $0.isNumber || "-_.=".contains($0) }
                }
    }
}
