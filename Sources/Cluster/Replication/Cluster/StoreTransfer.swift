import Buffers
import Glibc
import Mesh
import Sessions
import Storage
import Synchronization

/// One end of a copy of a store over a stream between two cores, in a background task. Thread-safe.
final class StoreTransfer: Sendable {
    /// Milliseconds without progress after which the transfer fails.
    private static let timeout: Int64 = 15_000
    /// The wait for a full or empty stream doubles from 1 ms up to this.
    private static let maxPollMilliseconds: Int64 = 32
    /// A copy leaves a tenth of the disk free, or this much, for the Raft log and the spool.
    private static let maxFreeMargin = 1 << 30

    /// A received store, whose records have all been read.
    struct Checked {
        let position: MachinePosition
        let findings: [Finding]
    }

    private enum Room { case sufficient, wanted, made }

    private let runtime: any Runtime
    private let isCancelled = Atomic<Bool>(false)
    private let result = Mutex<Result<Checked?, StorageError>?>(nil)
    private let room = Mutex(Room.sufficient)
    private let task = Mutex<(any BackgroundTask)?>(nil)

    init(runtime: any Runtime) { self.runtime = runtime }

    /// The outcome is nil while the transfer runs. Only the receiving end has a value.
    var outcome: Result<Checked?, StorageError>? { result.withLock { $0 } }

    /// The copy does not fit beside this core's store, and waits for ``resume()``. That happens once.
    var wantsRoom: Bool { room.withLock { $0 == .wanted } }
    func resume() { room.withLock { $0 = .made } }

    /// Closes the stream at the end.
    func send(_ copy: StoreCopy, to stream: MeshByteStream) {
        run(stream) { [self] () throws(StorageError) in
            try copy.send { bytes throws(StorageError) in
                try transfer(bytes.count) { stream.write(Bytes(rebasing: bytes[$0...])) }
            }
            return nil
        }
    }

    /// Receives a store into ``SessionFolder/copy``, and closes the stream.
    /// - Parameter stream: nil if the other core could not be reached.
    func receive(from stream: MeshByteStream?, into folder: SessionFolder) {
        guard let stream else { return result.withLock { $0 = .failure(Self.failure(ENOTCONN)) } }
        run(stream) { [self] () throws(StorageError) in
            try StoreCopy.receive(into: folder.copy, files: folder.files) { bytes throws(StorageError) in
                try awaitRoom(for: bytes, in: folder)
            } _: { buffer throws(StorageError) in
                try transfer(buffer.count) { stream.read(into: .init(rebasing: buffer[$0...])) }
            }
            // Reading a large store takes minutes, in which the log's thread must go on spooling. Closing saves the index.
            let (machine, findings) = try folder.openMachine(at: folder.copy, durability: folder.durability) { _ in }
            defer { machine.store.close() }
            return Checked(position: machine.position, findings: findings)
        }
    }

    private func awaitRoom(for bytes: Int, in folder: SessionFolder) throws(StorageError) {
        let free = folder.files.freeBytes(folder.path)
        let margin = min(folder.files.diskBytes(folder.path) / 10, Self.maxFreeMargin)
        guard free >= 0, free - margin < bytes else { return }
        room.withLock { if $0 == .sufficient { $0 = .wanted } }
        try transfer(1) { _ in wantsRoom ? 0 : 1 }
    }

    /// Ends the transfer, and waits for its task.
    func cancel() {
        isCancelled.store(true, ordering: .releasing)
        task.withLock { $0.take() }?.wait()
    }

    private func run(_ stream: MeshByteStream, _ body: @escaping @Sendable () throws(StorageError) -> Checked?) {
        task.withLock { task in
            guard !isCancelled.load(ordering: .acquiring) else {
                return finish(.failure(Self.failure(ECANCELED)), stream)
            }
            task = runtime.run("session-copy") { [self] in finish(Result(catching: body), stream) }
        }
    }

    private func finish(_ outcome: Result<Checked?, StorageError>, _ stream: MeshByteStream) {
        stream.close()
        result.withLock { $0 = outcome }
    }

    /// - Parameter step: moves bytes from that offset on, and returns their number; nil if the stream is closed.
    private func transfer(_ count: Int, _ step: (_ offset: Int) -> Int?) throws(StorageError) {
        var offset = 0
        var waited: Int64 = 0
        while offset < count {
            guard !isCancelled.load(ordering: .acquiring) else { throw Self.failure(ECANCELED) }
            guard let moved = step(offset) else { throw Self.failure(ECONNRESET) }
            offset += moved
            if moved > 0 {
                waited = 0
                continue
            }
            guard waited < Self.timeout else { throw Self.failure(ETIMEDOUT) }
            let start = runtime.now
            runtime.sleep(milliseconds: min(max(1, waited), Self.maxPollMilliseconds))
            waited += runtime.now - start
        }
    }

    private static func failure(_ code: Int32) -> StorageError {
        .failed(operation: "copy", path: "the link", errno: code)
    }
}

/// Another core's request for a copy of the session store. It is answered once.
struct StoreRequest: Sendable {
    let stream: MeshByteStream
    let runtime: any Runtime

    func send(_ copy: StoreCopy) -> StoreTransfer {
        let transfer = StoreTransfer(runtime: runtime)
        transfer.send(copy, to: stream)
        return transfer
    }

    func refuse() { stream.close() }
}
