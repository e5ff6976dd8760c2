import Broker

/// The beginnings of retained payloads, for the dashboard's topic tree.
package enum RetainedPreviews {
    package struct Preview: ControlMessage {
        package var topic: String
        /// Decoded, for a typed topic. Nil unless it is UTF-8.
        package var text: String?
    }

    static let all: [any AnyControlOperation] = [list]

    private static let maxScalars = 120

    package static let list = ControlOperation<MessageOperations.RetainedQuery, Page<Preview>>.query(
        "retainer.previews", .administer
    ) { plane, caller, query in
        let page = try MessageOperations.retained.body(plane, caller, query)
        let viewer = plane.payloadViewer(for: caller)
        // One at a time, so that only one payload is copied at once.
        let previews = page.data.compactMap { record -> Preview? in
            guard let message = plane.node.retainedMessages(matching: record.topic, withPayloads: true).first else {
                return nil
            }
            let decoded = viewer?.decoded(message.payload, topic: message.topic, receivedAt: message.receivedAt)
            let text = decoded?.json ?? String(validating: message.payload, as: UTF8.self)
            return Preview(topic: message.topic, text: text.map(beginning))
        }
        return Page(data: previews, count: page.count)
    }

    private static func beginning(of text: String) -> String {
        let start = String(String.UnicodeScalarView(text.unicodeScalars.prefix(maxScalars)))
        return start.utf8.count < text.utf8.count ? start + "…" : start
    }
}
