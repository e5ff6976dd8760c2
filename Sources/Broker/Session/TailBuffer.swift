/// Holds the messages for a ``MessageTail`` until they are read; what does not fit is skipped. Confined to the first shard.
final class TailBuffer {
    private static let maxMessages = 1000
    private static let maxBytes = 4 << 20

    private var messages: [Message] = []
    private var bytes = 0
    private var skipped = 0

    func append(_ message: MessageView, shared: Message?) {
        guard messages.count < Self.maxMessages, bytes < Self.maxBytes else { return skipped += 1 }
        let message = shared ?? Message.make(copying: message)
        messages.append(message)
        bytes += message.byteCount
    }

    func take() -> (messages: [Message], skipped: Int) {
        defer { (messages, bytes, skipped) = ([], 0, 0) }
        return (messages, skipped)
    }
}
