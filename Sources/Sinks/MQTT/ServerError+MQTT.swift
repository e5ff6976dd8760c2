import Buffers
import Dispatcher
import MQTTClient
import MQTTCodec

/// Only a fault of the message is permanent, and what an operator can repair pauses.
extension ServerError {
    private static let messageFaults: Set<ReasonCode> = [
        .topicNameInvalid, .packetTooLarge, .payloadFormatInvalid, .retainNotSupported,
    ]

    init(refusal reason: ReasonCode, _ text: String?) {
        let code = "MQTT \(reason.eventName)"
        self.init(verdict: .permanent(reason: code), code: code, message: text ?? reason.eventName)
    }

    init(acknowledgement reason: ReasonCode, _ text: String?, topic: Bytes, hasOneTopic: Bool) {
        self.init(refusal: reason, text)
        guard !Self.messageFaults.contains(reason), let code else { return }
        let denial = "\(code) for the topic \(String(decoding: topic.prefix(200), as: UTF8.self))"
        let verdict: Verdict =
            switch reason {
            case .notAuthorized: hasOneTopic ? .paused(reason: denial) : .obstructed(reason: denial)
            case .quotaExceeded: .retryable(reason: code, fault: .overload)
            default: .retryable(reason: code, fault: .processing)
            }
        self.init(verdict: verdict, code: code, message: message)
    }

    init(_ error: ClientError, wasConnected: Bool) {
        let text = error.description
        switch error {
        case .other(let error as ServerError): self = error
        case .refused(let reason):
            let isTemporary = [
                .serverUnavailable, .serverBusy, .quotaExceeded, .connectionRateExceeded, .unspecifiedError,
            ]
            .contains(reason)
            self.init(
                verdict: isTemporary ? .retryable(reason: text) : .paused(reason: text),
                code: "MQTT \(reason.eventName)")
        case .disconnected(let reason) where Self.messageFaults.contains(reason): self.init(refusal: reason, text)
        case .disconnected(let reason):
            self.init(verdict: .retryable(reason: text, fault: .processing), code: "MQTT \(reason.eventName)")
        case .pingTimeout, .notReading: self.init(verdict: .retryable(reason: text, fault: .noResponse))
        // Before MQTT 5, a broker can only close the connection to refuse a message.
        default: self.init(verdict: .retryable(reason: text, fault: wasConnected ? .processing : .noConnection))
        }
    }
}
