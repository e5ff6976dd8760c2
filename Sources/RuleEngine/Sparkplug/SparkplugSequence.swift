import Buffers

/// Follows the births in a complete sequence of messages, as the broker does, such as the inputs of a test.
package struct SparkplugSequence {
    /// By ``SparkplugTopic/appendKey(to:)``.
    private var births: [[UInt8]: SparkplugBirth] = [:]
    private let arena = Arena(chunkSize: 1024)

    package init() {}

    /// - Returns: the message's ``SparkplugResolution/definitions``. A malformed payload has none; its rules report it.
    package mutating func definitions(topic: [UInt8], payload: [UInt8]) -> StoredValue? {
        let output = OutputBuffer()
        let parsed: (isBirth: Bool, isOfDevice: Bool)? = topic.withUnsafeBytes { bytes in
            guard let topic = SparkplugTopic(bytes) else { return nil }
            topic.appendKey(to: output)
            return (topic.isBirth, topic.isOfDevice)
        }
        guard let parsed else { return nil }
        let key = withExtendedLifetime(output) { Array(output.bytes) }
        arena.reset()
        if parsed.isBirth {
            if !parsed.isOfDevice { births = births.filter { !$0.key.starts(with: key + [UInt8(ascii: "/")]) } }
            let birth = payload.withUnsafeBytes { try? SparkplugBirth($0, scratch: arena) }
            births[key] = birth
            return nil
        }
        return payload.withUnsafeBytes { bytes in
            let found = try? SparkplugResolution(of: bytes, birth: births[key], in: arena).definitions
            return found.flatMap { $0.isUndefined ? nil : StoredValue($0) }
        }
    }
}
