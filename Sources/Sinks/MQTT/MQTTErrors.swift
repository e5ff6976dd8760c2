import Buffers
import Dispatcher
import Glibc
import MQTTClient
import MQTTCodec

/// What a broker's answers mean for the rows. Only a fault of the message is permanent, and what an operator can repair pauses.
enum MQTTErrors {
    private static let messageFaults: Set<ReasonCode> = [
        .topicNameInvalid, .packetTooLarge, .payloadFormatInvalid, .retainNotSupported, .malformedPacket,
    ]
    private static let temporaryRefusals: Set<ReasonCode> = [
        .serverUnavailable, .serverBusy, .quotaExceeded, .connectionRateExceeded, .unspecifiedError,
    ]

    /// A broker may disconnect with these because of a message, or for other reasons.
    private static let vagueReasons: Set<ReasonCode> = [
        .unspecifiedError, .protocolError, .implementationSpecificError, .qosNotSupported,
    ]

    static let qos2Advice = "the broker has not answered QoS 2, which some do not support, such as AWS IoT; set qos: 1"

    /// Whether a broker may end an established connection like this to refuse a message.
    static func mayRefuseMessage(_ error: ClientError) -> Bool {
        switch error {
        case .closed, .tls, .socket(ECONNRESET), .socket(EPIPE): true
        case .disconnected(let reason):
            messageFaults.contains(reason) || vagueReasons.contains(reason) || reason == .notAuthorized
        default: false
        }
    }

    /// Whether a broker that does not know bridges may answer their CONNECT like this.
    static func mayRefuseBridge(_ error: ClientError) -> Bool {
        switch error {
        case .refused(let reason): reason != .serverUnavailable
        case .closed, .tls, .socket(ECONNRESET), .socket(EPIPE), .notMQTT, .violation: true
        default: false
        }
    }

    /// Whether a broker without MQTT 5 may answer its CONNECT like this. [MQTT3-3.1.2-2]
    static func mayRefuseVersion5(_ error: ClientError) -> Bool {
        if case .refused(let reason) = error { return reason == .unsupportedProtocolVersion }
        return mayRefuseBridge(error) && error.operatorAdvice == nil
    }

    /// A DISCONNECT's answer to the only message of its connection; nil if it names no cause.
    static func disconnection(_ error: ClientError, topic: Bytes, hasOneTopic: Bool) -> ServerError? {
        guard case .disconnected(let reason) = error, !vagueReasons.contains(reason) else { return nil }
        return acknowledgement(reason, error.description, topic: topic, hasOneTopic: hasOneTopic)
    }

    static func refusal(_ reason: ReasonCode, _ text: String?) -> ServerError {
        ServerError(verdict: .permanent(reason: code(reason)), code: code(reason), message: text ?? reason.eventName)
    }

    static func acknowledgement(_ reason: ReasonCode, _ text: String?, topic: Bytes, hasOneTopic: Bool) -> ServerError {
        guard !messageFaults.contains(reason) else { return refusal(reason, text) }
        let denial = "\(code(reason)) for the topic \(String(decoding: topic.prefix(200), as: UTF8.self))"
        let verdict: Verdict =
            switch reason {
            case .notAuthorized: hasOneTopic ? .paused(reason: denial) : .obstructed(reason: denial)
            case .quotaExceeded: .retryable(reason: code(reason), fault: .overload)
            default: .retryable(reason: code(reason), fault: .processing)
            }
        return ServerError(
            verdict: verdict, code: code(reason), message: text ?? reason.eventName,
            refusesOnlyTarget: hasOneTopic && reason == .notAuthorized)
    }

    /// - Parameter text: the error, with its likely cause.
    static func connectionEnd(_ error: ClientError, text: String, wasConnected: Bool) -> ServerError {
        if let advice = error.operatorAdvice { return ServerError(verdict: .paused(reason: advice)) }
        return switch error {
        case .refused(let reason):
            ServerError(
                verdict: temporaryRefusals.contains(reason) ? .retryable(reason: text) : .paused(reason: text),
                code: code(reason))
        case .disconnected(let reason):
            ServerError(verdict: .retryable(reason: text, fault: .processing), code: code(reason))
        case .pingTimeout, .notReading: ServerError(verdict: .retryable(reason: text, fault: .noResponse))
        default: ServerError(verdict: .retryable(reason: text, fault: wasConnected ? .processing : .noConnection))
        }
    }

    private static func code(_ reason: ReasonCode) -> String { "MQTT \(reason.eventName)" }
}
