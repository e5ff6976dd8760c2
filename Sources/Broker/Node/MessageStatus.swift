/// A copy of a message, for administration.
package struct MessageStatus: Sendable {
    package let id: String
    package let topic: String
    package let payload: [UInt8]
    package let qos: Int
    package let isRetained: Bool
    /// Milliseconds since 1970.
    package let receivedAt: Int64
    /// Nil where the publisher did not travel with the message.
    package let clientID: String?

    init(_ message: Message, withPayload: Bool) {
        (topic, payload) = withExtendedLifetime(message) {
            (String(decoding: message.view.topic, as: UTF8.self), withPayload ? Array(message.view.payload) : [])
        }
        id = message.header.id.hex
        qos = Int(message.traits.qos)
        isRetained = message.traits.isRetained
        receivedAt = message.traits.receivedAt
        clientID = message.header.publisher?.clientID
    }
}
