import Glibc
import MQTTClient
import TLS

extension ClientError {
    /// The cause and the next step, if a setting of the connector or of the other side has to change.
    var operatorAdvice: String? { nextStep.map { "\(description); \($0)" } }

    /// A guess for a server that has never accepted a connection of this connector.
    func transportAdvice(for scheme: Endpoint.Scheme) -> String? {
        let guess =
            scheme.usesTLS ? "may not be for \(scheme)://" : "may expect another scheme, such as mqtts:// for TLS"
        return switch self {
        case .closed, .socket(ECONNRESET), .socket(EPIPE), .notMQTT, .violation:
            "the port \(guess); check the scheme and port in server"
        case .tls(let error) where error.kind == .other:
            "the port \(guess); check the scheme and port in server, and without TLS set ssl.enable: false"
        default: nil
        }
    }

    /// A guess for established connections that keep ending early.
    var takeoverAdvice: String? {
        switch self {
        case .closed, .socket(ECONNRESET), .socket(EPIPE), .tls, .disconnected(.sessionTakenOver):
            "another client may have the same client id; give each site its own clientid"
        default: nil
        }
    }

    private var nextStep: String? {
        switch self {
        case .proxyRefused(407): "check the user name and password in proxy"
        case .proxyRefused(let status) where !Self.isTemporary(status):
            "check that the proxy allows CONNECT to the broker's host and port"
        case .upgradeRefused(401), .upgradeRefused(403): "check the credentials in the query of server"
        case .upgradeRefused(let status) where !Self.isTemporary(status): "check the scheme, port and path in server"
        case .notHTTP: "check the scheme and port in server"
        case .onlineRefused: "allow the client to publish to will.topic"
        case .tls(let error):
            switch error.kind {
            case .noCommonProtocol: "check ssl.alpn"
            case .hostMismatch: "set ssl.server_name_indication to a name in the certificate"
            case .certificateRefused: "check the broker's certificate, and the authorities in ssl.cacertfile"
            case .alert, .other: nil
            }
        default: nil
        }
    }

    private static func isTemporary(_ status: UInt) -> Bool { status == 408 || status == 429 || status >= 500 }
}
