import Glibc
import MQTTClient
import MQTTCodec
import TLS

/// Turns failures into sentences that name the next step.
enum Advice {
    private static let checkListener = "Check that --protocol and --port name the same listener."

    static func explain(_ error: ClientError) -> String {
        let step: String
        switch error {
        case .other(let error as BenchError): return error.description
        case .other, .notHTTP, .proxyRefused, .proxyFailed, .onlineRefused:
            return "The connection failed: \(error). \(checkListener)"
        case .socket(let code): return explain(errno: code)
        case .tls(let error): return explain(tls: error)
        case .refused(let reason): return explain(refusal: reason)
        case .violation(let message): return "The response is not valid MQTT: \(message) \(checkListener)"
        case .unresolved: step = "Check --hostname."
        case .connectTimeout: step = "Check --hostname, --port and firewalls."
        case .upgradeRefused: step = "Check --path."
        case .notMQTT, .setupTimeout: step = checkListener
        case .closed(wasAccepted: false): step = "See its log. \(checkListener)"
        case .closed, .disconnected, .notReading: step = "See its log."
        case .pingTimeout: step = "It is overloaded or unreachable."
        }
        return "\(error.description.prefix(1).uppercased())\(error.description.dropFirst()). \(step)"
    }

    static func explain(_ error: Dialer.SetupError) -> String {
        guard error.part != .context else { return "Cannot set up TLS: \(error)." }
        let flags = error.part == .authorities ? "--ca" : "--cert and --key"
        return "Cannot load \(flags): \(error). Name readable, unencrypted PEM files."
    }

    private static func explain(refusal reason: ReasonCode) -> String {
        let step =
            switch reason {
            case .badUserNameOrPassword, .notAuthorized: "Check --username and --password."
            case .unsupportedProtocolVersion: "Try another --mqtt-version."
            case .clientIdentifierNotValid: "Try another --client-id."
            case .connectionRateExceeded, .serverBusy: "Raise --interval."
            case .quotaExceeded, .serverUnavailable: "Check the broker's connection limit."
            default: "See the broker's log."
            }
        return "The broker refused the connection: \(reason.eventName). \(step)"
    }

    private static func explain(errno code: Int32) -> String {
        let step =
            switch code {
            case ECONNREFUSED: "Check that the broker is running, and --hostname and --port."
            case EMFILE, ENFILE: "Raise the open file limit (ulimit -n) or lower --count."
            case EADDRNOTAVAIL: "Widen net.ipv4.ip_local_port_range or lower --count."
            case ECONNRESET, EPIPE: "See the broker's log. \(checkListener)"
            default: "Check --hostname and the network."
            }
        return "\(String(cString: strerror(code))). \(step)"
    }

    private static func explain(tls error: TLSError) -> String {
        switch error.kind {
        case .certificateRefused:
            "The broker's certificate is not trusted. Pass its authority with --ca, or pass --insecure."
        case .hostMismatch:
            "The broker's certificate is for another host. Use its name as --hostname, or pass --insecure."
        case .alert:
            "The broker refused the TLS handshake. If it requires a client certificate, check --cert and --key."
        case .noCommonProtocol, .other: "The TLS handshake failed. \(checkListener)"
        }
    }
}
