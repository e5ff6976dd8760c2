import Glibc
import MQTTCodec
import NIOCore
import NIOPosix
import TLS

/// Turns failures into sentences that name the next step.
enum Advice {
    static let checkListener = "Check that --protocol and --port name the same listener."

    static func explain(_ error: any Error) -> String {
        switch error {
        case let error as BenchError: return error.description
        case let error as NIOConnectionError:
            return error.connectionErrors.last.map { explain($0.error) }
                ?? "Cannot resolve \(error.host). Check --hostname."
        case let error as IOError: return explain(errno: error.errnoCode)
        case let error as ProtocolViolation:
            return "The answer is not valid MQTT: \(error.message) \(checkListener)"
        case ChannelError.connectTimeout: return "Connecting timed out. Check --hostname, --port and firewalls."
        case let error as TLSError: return explain(tls: error)
        default: return "The connection failed: \(error). \(checkListener)"
        }
    }

    static func explain(refusal reason: ReasonCode) -> String {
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
            case EMFILE, ENFILE: "Raise the limit of open files (ulimit -n) or lower --count."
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
        case .other: "The TLS handshake failed. \(checkListener)"
        }
    }
}
