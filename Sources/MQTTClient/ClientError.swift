import Glibc
package import MQTTCodec
import NIOCore
import NIOPosix
package import TLS

/// Why a connection has ended, or was not established.
package enum ClientError: Error, CustomStringConvertible {
    case unresolved(host: String)
    case socket(errno: Int32)
    case connectTimeout
    case tls(TLSError)
    case upgradeRefused(status: UInt)
    /// The first packet is not a CONNACK.
    case notMQTT
    case violation(String)
    /// By CONNACK.
    case refused(ReasonCode)
    /// By DISCONNECT.
    case disconnected(ReasonCode)
    case closed(wasAccepted: Bool)
    case setupTimeout(seconds: Int)
    case pingTimeout
    case notReading
    /// Such as a role's own error.
    case other(any Error)

    init(_ error: any Error) {
        self =
            switch error {
            case let error as ClientError: error
            case let error as NIOConnectionError:
                error.connectionErrors.last.map { ClientError($0.error) } ?? .unresolved(host: error.host)
            case let error as IOError: .socket(errno: error.errnoCode)
            case let error as ProtocolViolation: .violation(error.message)
            case ChannelError.connectTimeout: .connectTimeout
            case let error as TLSError: .tls(error)
            default: .other(error)
            }
    }

    package var description: String {
        switch self {
        case .unresolved(let host): "cannot resolve \(host)"
        case .socket(let code): String(cString: strerror(code))
        case .connectTimeout: "the connection attempt timed out"
        case .tls(let error): "TLS failed: \(error)"
        case .upgradeRefused(let status): "the WebSocket upgrade was answered with HTTP \(status)"
        case .notMQTT: "the response is not an MQTT CONNACK"
        case .violation(let message): "the response is not valid MQTT: \(message)"
        case .refused(let reason): "the broker refused the connection: \(reason.eventName)"
        case .disconnected(let reason): "the broker disconnected the client: \(reason.eventName)"
        case .closed: "the broker closed the connection"
        case .setupTimeout(let seconds): "the broker did not respond within \(seconds) s"
        case .pingTimeout: "the broker did not answer a ping"
        case .notReading: "the broker is not reading acknowledgements"
        case .other(let error): "\(error)"
        }
    }
}
