/// A node's disk. A file's bytes are durable once the file is synced. Names change atomically and in order, as in a
/// journal, and are durable once a directory is synced.
final class MemoryDisk {
    struct Names {
        var files: [String: MemoryFile] = [:]
        var directories: Set<String> = ["/data"]
    }

    private(set) var names = Names()
    /// Free bytes; nil while there is plenty.
    var room: Int?
    var failsReads = false
    /// Calls that change the disk block while this is above zero.
    var stalls = 0
    /// Syncs block while this is above zero, and writes go on into the cache.
    var syncStalls = 0
    /// Milliseconds that each sync of a Raft log takes. The other files' writers share a task with the shards, and
    /// would block them.
    var syncLatency: Int64 = 0
    /// The disk has lost data that the node's durability setting does not protect.
    var hasDamage = false

    /// The names before each change that is not synced, oldest first.
    private var earlierNames: [Names] = []
    private var interruption: (callsLeft: Int, body: () -> Void)?

    var isHealthy: Bool { room == nil && !failsReads && stalls == 0 && syncStalls == 0 }

    func changeNames(_ change: (inout Names) -> Void) {
        earlierNames.append(names)
        change(&names)
    }

    func syncNames() { earlierNames = [] }

    /// Runs `body` before a later call that changes the disk, so that a crash can fall between two calls.
    func interrupt(afterCalls count: Int, _ body: @escaping () -> Void) { interruption = (count, body) }

    func countCall() {
        interruption?.callsLeft -= 1
        if interruption?.callsLeft == -1 { interruption.take()?.body() }
    }

    func losePower(using random: inout some RandomNumberGenerator) {
        names = (earlierNames + [names])[.random(in: 0...earlierNames.count, using: &random)]
        syncNames()
        for (_, file) in sortedFiles { file.losePower(using: &random) }
    }

    /// The power loss that leaves the least.
    func loseUnsynced() {
        names = earlierNames.first ?? names
        syncNames()
        for file in names.files.values { file.loseUnsynced() }
    }

    /// - Returns: the place of the byte; nil if all files are empty.
    func flipByte(using random: inout some RandomNumberGenerator) -> String? {
        guard let (path, file) = sortedFiles.filter({ !$0.value.bytes.isEmpty }).randomElement(using: &random) else {
            return nil
        }
        let offset = Int.random(in: file.bytes.indices, using: &random)
        file.flipByte(at: offset)
        return "byte \(offset) of \(file.bytes.count) in \(path)"
    }

    private var sortedFiles: [(key: String, value: MemoryFile)] { names.files.sorted { $0.key < $1.key } }
}
