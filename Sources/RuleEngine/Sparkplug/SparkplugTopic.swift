package import Buffers

/// `spBv1.0/GROUP/TYPE/NODE[/DEVICE]`, after any levels of a mountpoint. It borrows the topic. [Sparkplug 3.0 §4.1]
package struct SparkplugTopic {
    /// NBIRTH or DBIRTH.
    package let isBirth: Bool
    package let isOfDevice: Bool
    /// The levels before the type, and the slash after them.
    private let group: Bytes
    /// The levels after the type.
    private let sender: Bytes

    package init?(_ topic: Bytes) {
        guard let path = Self.path(of: topic), let (_, typed) = Self.split(path), let (type, sender) = Self.split(typed)
        else { return nil }
        let slashes = sender.count { $0 == Self.slash }
        guard slashes <= 1, type.first == UInt8(ascii: slashes == 0 ? "N" : "D") else { return nil }
        isBirth = type.dropFirst().elementsEqual(Value.string("BIRTH").bytes)
        isOfDevice = slashes == 1
        group = Bytes(rebasing: topic.dropLast(typed.count))
        self.sender = sender
    }

    /// Whether a host application tells its state there, which is JSON since Sparkplug 3.0 and plain text before.
    package static func isState(_ topic: Bytes) -> Bool {
        guard let (first, host) = split(path(of: topic) ?? topic) else { return false }
        return first.elementsEqual(Value.string("STATE").bytes) && !host.contains(slash)
    }

    /// Appends the topic without its type. That names the edge node or the device; a device's key is one level below its
    /// node's.
    package func appendKey(to output: OutputBuffer) {
        output.append(group)
        output.append(sender)
    }

    private static var slash: UInt8 { UInt8(ascii: "/") }

    /// The levels after the first `spBv1.0`.
    private static func path(of topic: Bytes) -> Bytes? {
        var rest = topic
        while let (level, after) = split(rest) {
            if compareBytes(level, Value.string("spBv1.0").bytes) == 0 { return after }
            rest = after
        }
        return nil
    }

    /// The first level and the others; nil if there is only one.
    private static func split(_ levels: Bytes) -> (Bytes, Bytes)? {
        guard let end = levels.firstIndex(of: slash) else { return nil }
        return (Bytes(rebasing: levels[..<end]), Bytes(rebasing: levels[(end + 1)...]))
    }
}
