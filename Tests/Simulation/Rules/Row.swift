import RowQueue

/// The row that one message gives. Each webhook takes other messages, so a row shows whose it is.
struct Row: Hashable, CustomStringConvertible {
    let topic: String
    let number: Int

    init(topic: String, number: Int) {
        self.topic = topic
        self.number = number
    }

    /// - Returns: with the version of the action that has rendered it; nil for another body.
    static func parse(_ frame: RowFrame) -> (version: Int, row: Row)? {
        let words = String(decoding: frame.body.prefix(40), as: UTF8.self).split(separator: " ")
        guard words.count >= 3, let version = Int(words[0]), let number = Int(words[2]) else { return nil }
        return (version, Row(topic: String(words[1]), number: number))
    }

    var receiver: Int {
        if topic.hasPrefix(RuleBook.downPrefix) { return RuleBook.downReceiver }
        if topic == RuleBook.upTopic { return RuleBook.upReceiver }
        guard topic == RuleBook.burstTopic else { return number % RuleBook.receivers }
        return number % 2 == 0 ? RuleBook.slowReceiver : RuleBook.healthyReceiver
    }

    /// With its topic, its key under `order: key`. The order of a client's rows implies that of each lane.
    var lane: Int { number % RuleBook.lanes }

    var description: String { "row \(number) of \(topic)" }
}
