package import Buffers

/// The message types of a `.proto` file and its imports.
package final class ProtobufSchema: Sendable {
    /// The full names, without map entries; those of the file itself come first.
    package let messageNames: [String] = []
    /// The full names of the file's own top-level messages.
    package let topLevelNames: [String] = []

    /// - Parameter messages: every type that a field names is among them or the enums.
    package init(messages: [ProtobufMessageDescriptor], enums: [ProtobufEnumDescriptor], topLevelNames: [String] = []) {
    }

    /// - Parameter name: a full name, or a name without its package that only one message has.
    /// - Returns: the same object for each call with the same type, without allocating.
    package func codec(named name: Bytes) -> ProtobufCodec? { nil }

    package func codec(named name: String) -> ProtobufCodec? { nil }
}
