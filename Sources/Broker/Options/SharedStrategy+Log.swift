import Buffers
import NodeConfig
import Sessions

extension SharedStrategy {
    /// It promises one member for a publisher or topic, whatever the QoS.
    var isFixed: Bool {
        switch self {
        case .sticky, .hashTopic, .hashClientID: true
        case .random, .local, .roundRobin, .roundRobinPerGroup: false
        }
    }

    /// How the session log chooses among a group's persistent members; nil unless the strategy is fixed.
    func fixedChoice(topic: Bytes, client: Bytes) -> (choice: Publish.Choice, turn: UInt32)? {
        // The high half of a hash, since the choice between persistent and other members has used its remainder.
        switch self {
        case .sticky: (.sticky, 0)
        case .hashTopic: (.byTurn, UInt32(topicHash(topic) >> 32))
        case .hashClientID: (.byTurn, UInt32(topicHash(client) >> 32))
        case .random, .local, .roundRobin, .roundRobinPerGroup: nil
        }
    }
}
