import Buffers
import Sessions
import Storage

/// `<data_dir>/sessions`. Every call blocks on files.
///
///     store/       the machine's store
///     raft-ID/     the Raft log of the member with that id
///     copy/        another core's store, while it arrives
///     replaced/    this core's store, while the copy takes its place
///     import-ID/   a lone node's store, until the cluster that it joined has imported it
///     former/      the store of the last cluster that the node left
///     trash-NAME/  one of these, while it is deleted
struct SessionFolder: Sendable {
    let path: String
    let files: any FileOperations
    /// For a lone node. A core's Raft log is always synced, and its store in the background.
    let durability: Durability
    /// See ``LogOptions/hasThreads``.
    let hasThreads: Bool
    let runtime: any Runtime

    var store: String { path + "/store" }
    /// Exists while the store lacks records that the other cores have.
    var damageMarker: String { store + "/damaged" }
    var copy: String { path + "/copy" }
    var replaced: String { path + "/replaced" }
    var former: String { path + "/former" }
    var spool: String { path + "/spool" }
    var imports: [String] { entries(withPrefix: "import-") }
    var raftLogs: [String] { entries(withPrefix: "raft-") }

    func raft(of id: UInt64) -> String { path + "/raft-" + String(id, radix: 16) }
    /// Random, since nodes that were cloned from one directory have the same lineage.
    func makeImportPath() -> String { path + "/import-" + String(runtime.random(), radix: 16) }
    func exists(_ path: String) -> Bool { files.exists(path) }

    private func entries(withPrefix prefix: String) -> [String] {
        (files.list(path) ?? []).filter { $0.hasPrefix(prefix) }.sorted().map { path + "/" + $0 }
    }

    /// Opens a machine on the store at `directory`, which is made if it is missing.
    func openMachine(
        at directory: String, durability: Durability, onEvent: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) -> (machine: SessionMachine, findings: [Finding]) {
        try make(path)
        var options = StoreOptions(directory: directory)
        options.log.durability = durability
        options.log.hasAtomicCommits = true
        options.log.hasThreads = hasThreads
        options.log.fit(diskBytes: files.diskBytes(path))
        options.log.onEvent = onEvent
        let (store, report) = try DurableStore.open(options, files: files)
        do throws(StorageError) {
            return (try SessionMachine(store: store, lineage: runtime.random()), report.findings)
        } catch {
            store.close()
            throw error
        }
    }

    func make(_ directory: String) throws(StorageError) { try files.createDirectory(directory) }

    /// Completes the deletions that a crash has interrupted, and completes or undoes a replacement of the store.
    func recover() throws(StorageError) {
        for trash in entries(withPrefix: "trash") { try removeTree(trash) }
        guard exists(replaced) else { return }
        if exists(store) { try remove(replaced) } else { try move(replaced, to: store) }
    }

    func markDamaged() throws(StorageError) { try make(damageMarker) }

    /// Replaces what is at the target.
    func move(_ directory: String, to target: String) throws(StorageError) {
        try remove(target)
        try files.renameFile(directory, to: target)
    }

    /// Renames the directory first, so that a crash leaves it whole or not at all. Threads may remove different
    /// directories at the same time.
    func remove(_ directory: String) throws(StorageError) {
        let trash = path + "/trash-" + (directory.split(separator: "/").last ?? "")
        if exists(trash) { try removeTree(trash) }
        guard exists(directory) else { return }
        try files.renameFile(directory, to: trash)
        try removeTree(trash)
    }

    private func removeTree(_ path: String) throws(StorageError) {
        guard files.remove(path) != 0 else { return }
        for name in files.list(path) ?? [] where name != "." && name != ".." { try removeTree(path + "/" + name) }
        try files.check(files.remove(path), "rmdir", path)
    }
}
