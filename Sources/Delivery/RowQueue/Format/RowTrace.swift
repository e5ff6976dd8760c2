/// Ends the frame of a row whose message is archived, so that the row's outcome can be recorded with it.
package struct RowTrace: BitwiseCopyable, Sendable {
    package let messageID: SourceMessageID
    /// The ``key(ofArchive:)`` of each archive that has the message.
    package let archives: UInt64

    package init(messageID: SourceMessageID, archives: UInt64) {
        self.messageID = messageID
        self.archives = archives
    }

    /// One bit, which is the same on all nodes. Two archives with the same bit get each other's records too.
    package static func key(ofArchive name: String) -> UInt64 { 1 << (stableHash(text: name) >> 58) }
}
