import Buffers

/// An entry of the shared log's control queue. Each core applies them in order to its copy of the shared catalog.
/// [ADR-0037]
enum ControlRecord {
    /// Precedes the node's first row for these rules.
    case manifest(RuleManifest)
    case pause(StreamName, Bool)
    /// Finds a queue for a stream that no manifest names.
    /// - owner: the action that a leader of version 0.2 gave it to.
    case adopt(StreamName, owner: StreamName, time: Int64)
    /// Asks the holder to pass its lease on. Here and in the next, see ``QueueCatalog/Entry/key(ofPartition:)`` for the key.
    case move(key: UInt64, epoch: UInt64, to: String)
    case grant(key: UInt64, epoch: UInt64, to: String)
    /// Replaces a queue's partitions by one for each of the cores, if the first core holds them all. That core passes the new
    /// ones on.
    case divide(key: UInt64, epoch: UInt64, among: [String])
    /// A core that has applied its own knows all that it had submitted before.
    case checkIn(run: UInt64, number: UInt64)
    /// The catalog after the records before that position, which are removed with it.
    case checkpoint(position: UInt64, QueueCatalog)

    func append(to batch: RowLogBatch) {
        OutputBuffer.encode(encode).withUnsafeBytes { batch.append($0, to: ReservedQueue.control) }
    }

    private func encode(to buffer: OutputBuffer) {
        func begin(_ kind: UInt8, _ numbers: UInt64...) {
            buffer.append(kind)
            for number in numbers { buffer.append(littleEndian: number) }
        }
        switch self {
        case .manifest(let manifest):
            begin(1)
            manifest.append(to: buffer)
        case .pause(let stream, let isPaused):
            begin(2)
            buffer.append(counted: stream.bytes)
            buffer.append(flag: isPaused)
        case .adopt(let stream, let owner, let time):
            begin(3, UInt64(bitPattern: time))
            for name in [stream, owner] { buffer.append(counted: name.bytes) }
        case .move(let key, let epoch, let core):
            begin(4, key, epoch)
            buffer.append(counted: core)
        case .grant(let key, let epoch, let core):
            begin(5, key, epoch)
            buffer.append(counted: core)
        case .divide(let key, let epoch, let cores):
            begin(8, key, epoch)
            buffer.append(list: cores) { buffer.append(counted: $0) }
        case .checkIn(let run, let number): begin(6, run, number)
        case .checkpoint(let position, let catalog):
            begin(7, position)
            catalog.append(to: buffer)
        }
    }

    /// Nil for a record of a later version.
    init?(_ bytes: Bytes) {
        var input = StoredReader(bytes)
        func stream() -> StreamName? { StreamName(Array(input.counted())[...]) }
        switch input.byte() {
        case 1: self = .manifest(RuleManifest(&input))
        case 2:
            guard let name = stream() else { return nil }
            self = .pause(name, input.flag())
        case 3:
            let time = input.integer(Int64.self)
            guard let name = stream(), let owner = stream() else { return nil }
            self = .adopt(name, owner: owner, time: time)
        case 4: self = .move(key: input.integer(), epoch: input.integer(), to: input.text())
        case 5: self = .grant(key: input.integer(), epoch: input.integer(), to: input.text())
        case 6: self = .checkIn(run: input.integer(), number: input.integer())
        case 7:
            let position = input.integer(UInt64.self)
            guard let catalog = QueueCatalog(&input) else { return nil }
            self = .checkpoint(position: position, catalog)
        case 8: self = .divide(key: input.integer(), epoch: input.integer(), among: input.list { $0.text() })
        default: return nil
        }
        if input.hasFailed { return nil }
    }

    func apply(to catalog: inout QueueCatalog) {
        func changeLease(_ key: UInt64, _ epoch: UInt64, _ change: (inout QueueCatalog.Lease) -> Void) {
            for (index, entry) in catalog.entries.enumerated() {
                for partition in entry.leases.indices
                where entry.key(ofPartition: partition) == key && entry.leases[partition].epoch == epoch {
                    catalog.update(at: index) { change(&$0.leases[partition]) }
                }
            }
        }
        switch self {
        case .manifest(let manifest): catalog.apply(manifest, recordsStreams: true)
        case .pause(let stream, let isPaused):
            if let index = catalog.index(of: stream) { catalog.update(at: index) { $0.isPaused = isPaused } }
        case .adopt(let stream, let owner, let time):
            guard catalog.index(of: stream) == nil else { return }
            let index = Self.adopter(of: owner, in: catalog) ?? Self.addEntry(for: owner, to: &catalog, time: time)
            catalog.update(at: index) { $0.streams.insert(stream, at: 0) }
        case .move(let key, let epoch, let core): changeLease(key, epoch) { $0.successor = core }
        case .grant(let key, let epoch, let core):
            changeLease(key, epoch) { $0 = .init(epoch: epoch + 1, holder: core) }
        case .divide(let key, let epoch, let cores):
            guard let index = catalog.index(of: key), case let entry = catalog.entries[index], let holder = cores.first,
                entry.leases[0].epoch == epoch, entry.leases.allSatisfy({ $0.holder == holder && $0.successor == nil })
            else { return }
            catalog.update(at: index) { changed in
                changed.leases = cores.map {
                    .init(epoch: entry.nextEpoch, holder: holder, successor: $0 == holder ? nil : $0)
                }
            }
        case .checkIn, .checkpoint: break
        }
    }

    /// An inline action's id is its position, which counts only if the rule has not been reordered.
    private static func adopter(of name: StreamName, in catalog: QueueCatalog) -> Int? {
        let known = ActionIdentity(id: name.action)
        let entries = catalog.entries
        if let index = catalog.index(of: name) { return index }
        guard known.isInline else { return entries.firstIndex { $0.action.id == known.id } }
        guard name.isReleased else { return nil }
        if let index = entries.firstIndex(where: { $0.action.owner == known.owner && $0.action.content == name.scope })
        {
            return index
        }
        return entries.firstIndex { $0.action.id == known.id && $0.releasedID ?? known.id == known.id }
    }

    private static func addEntry(for name: StreamName, to catalog: inout QueueCatalog, time: Int64) -> Int {
        guard name.isReleased, !catalog.entries.contains(where: { $0.releasedID == name.action }) else {
            return catalog.addUnknown(name.action, removedAt: time)
        }
        return catalog.entry(released: name.action, removedAt: time)
    }
}
