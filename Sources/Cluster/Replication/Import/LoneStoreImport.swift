import Sessions
import Storage

/// The store that a node had on its own, before it joined a cluster.
struct LoneStoreImport: ImportSource {
    let path: String
    let folder: SessionFolder
    unowned let delegate: any SessionLogDelegate

    var name: String { path }
    var blocksCluster: Bool { true }
    var isUpgrade: Bool { false }
    var awaitedNode: String? { nil }

    /// The number that ends the folder's name.
    func identify() -> UInt64 { path.split(separator: "-").last.flatMap { UInt64($0, radix: 16) } ?? 0 }

    func export(_ emit: SessionExport.Emit) throws(StorageError) {
        let (machine, findings) = try folder.openMachine(at: path, durability: .process) { [delegate] in
            if case .found = $0 { delegate.report($0) }
        }
        defer { machine.store.close() }
        delegate.report(findings)
        try SessionExport.run(machine, emit)
    }

    func delete() throws(StorageError) { try folder.remove(path) }
}
