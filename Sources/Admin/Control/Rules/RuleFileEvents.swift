import CLinux
import RuleFiles

/// Reads inotify events: whether to reload the rule files, and which of them are being written.
struct RuleFileEvents {
    private struct File: Hashable {
        let watch: Int32
        /// Empty for the watched path itself.
        let name: String
    }

    /// Files that were begun and are not closed yet.
    private var unfinished: Set<File> = []
    /// The only names that count, for directories that are watched for these alone.
    var names: [Int32: Set<String>] = [:]

    /// Whether somebody is writing a rule file.
    var isWriting: Bool { !unfinished.isEmpty }

    /// Stops waiting for unfinished files.
    mutating func forgetUnfinished() { unfinished.removeAll() }

    /// Processes the bytes of one read from inotify.
    ///
    /// - Returns: whether to reload. A write alone does not count, since the file is closed later.
    mutating func take(_ events: ArraySlice<UInt8>) -> Bool {
        // struct inotify_event: watch, mask, cookie and the length of the name that follows, of four bytes each.
        let headerSize = 16
        var isReason = false
        var rest = events
        while rest.count >= headerSize {
            let (watch, mask, length) = rest.withUnsafeBytes { bytes in
                (
                    bytes.loadUnaligned(as: Int32.self), bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self),
                    Int(bytes.loadUnaligned(fromByteOffset: 12, as: UInt32.self))
                )
            }
            let name = rest.dropFirst(headerSize).prefix(length).prefix { $0 != 0 }
            rest = rest.dropFirst(headerSize + length)
            if take(mask, File(watch: watch, name: String(decoding: name, as: UTF8.self))) { isReason = true }
        }
        return isReason
    }

    private mutating func take(_ mask: UInt32, _ file: File) -> Bool {
        guard mask & UInt32(IN_MODIFY) != 0 else {
            // Closed, deleted, or another file has its name now.
            unfinished.remove(file)
            return names[file.watch]?.contains(file.name) ?? true
        }
        if file.name.isEmpty || RuleFileFinder.isRuleFile(file.name) { unfinished.insert(file) }
        return false
    }
}
