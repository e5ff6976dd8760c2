/// An archive that clients may subscribe to. [ADR-0075]
package struct StreamDefinition: Sendable, Equatable {
    /// The archive's name.
    package let name: String
    /// A subscription begins no further back; nil for no limit.
    package let maxAge: Duration?
    /// On each node.
    package let maxReaders: Int
    /// The filters of the messages that the archive records.
    package var topics: [String] = []

    package init(name: String, maxAge: Duration?, maxReaders: Int) {
        self.name = name
        self.maxAge = maxAge
        self.maxReaders = maxReaders
    }
}
