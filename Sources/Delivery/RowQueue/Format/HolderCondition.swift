package import Buffers

/// A command of the session log that precedes another: the log skips that one unless its node holds a session under an epoch.
///
/// It is stored in the Raft log: its number and layout never change.
package enum HolderCondition {
    package static let kind: UInt8 = 24

    package static func append(epoch: UInt64, to commands: OutputBuffer) {
        commands.append(kind)
        commands.append(littleEndian: epoch)
    }
}
