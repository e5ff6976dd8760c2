import Glibc
package import MQTTCodec
import NIOCore
import NIOHTTP1
import NIOPosix
package import TLS

/// Why a connection has ended, or was not established.
package enum ClientError: Error, CustomStringConvertible {
    case unresolved(host: String)
    case socket(errno: Int32)
    case connectTimeout
    case tls(TLSError)
    case proxyRefused(status: UInt)
    /// There is no tunnel for another reason.
    case proxyFailed(String)
    case upgradeRefused(status: UInt)
    case notHTTP
    /// The first packet is not a CONNACK.
    case notMQTT
    case violation(String)
    /// By CONNACK.
    case refused(ReasonCode)
    /// By DISCONNECT.
    case disconnected(ReasonCode)
    /// By the PUBACK of ``Endpoint/onlinePayload``.
    case onlineRefused(ReasonCode)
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
            case is HTTPParserError: .notHTTP
            case is NIOHTTPClientUpgradeError: .violation("The WebSocket upgrade is malformed.")
            default: .other(error)
            }
    }

    /// The same error, when the peer is the proxy.
    var atProxy: ClientError {
        switch self {
        case .proxyRefused: self
        case .closed: .proxyFailed("it closed the connection")
        case .setupTimeout(let seconds): .proxyFailed("it did not respond within \(seconds) s")
        default: .proxyFailed(description)
        }
    }

    package var description: String {
        switch self {
        case .unresolved(let host): "cannot resolve \(host)"
        case .socket(let code): String(cString: strerror(code))
        case .connectTimeout: "the connection attempt timed out"
        case .tls(let error): "TLS failed: \(error)"
        case .proxyRefused(let status): "the proxy answered CONNECT with HTTP \(status)"
        case .proxyFailed(let cause): "cannot connect to the proxy: \(cause)"
        case .upgradeRefused(let status): "the WebSocket upgrade was answered with HTTP \(status)"
        case .notHTTP: "the response is not HTTP"
        case .notMQTT: "the response is not an MQTT CONNACK"
        case .violation(let message): "the response is not valid MQTT: \(message)"
        case .refused(let reason): "the broker refused the connection: \(reason.eventName)"
        case .disconnected(let reason): "the broker disconnected the client: \(reason.eventName)"
        case .onlineRefused(let reason): "the broker refused the online message: \(reason.eventName)"
        case .closed: "the broker closed the connection"
        case .setupTimeout(let seconds): "the broker did not respond within \(seconds) s"
        case .pingTimeout: "the broker did not answer a ping"
        case .notReading: "the broker is not reading acknowledgements"
        case .other(let error): "\(error)"
        }
    }
}
