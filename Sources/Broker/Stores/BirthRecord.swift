import Buffers
import RuleEngine

/// The metrics that a Sparkplug birth has defined are a retained message of the broker's own, and so are on disk and on
/// every node. Operators can list and delete these messages. Clients can neither write nor read them.
enum BirthRecord {
    private static let prefix: StaticString = "$sluice/births/"

    @inline(__always)
    static func isRecord(_ topic: Bytes) -> Bool { topic.starts(with: Value.string(prefix).bytes) }

    /// - Parameter source: the name of the source that the message came from, whose edge nodes are others; or empty.
    static func appendTopic(for topic: SparkplugTopic, source: Bytes, to output: OutputBuffer) {
        appendPrefix(source: source, to: output)
        topic.appendKey(to: output)
    }

    /// The levels that all records of a source begin with, and a slash.
    static func appendPrefix(source: Bytes, to output: OutputBuffer) {
        output.append(prefix)
        output.append(source)
        if !source.isEmpty { output.append(UInt8(ascii: "/")) }
    }
}
