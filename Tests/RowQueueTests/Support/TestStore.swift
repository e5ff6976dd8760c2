import Glibc
import Storage
import Testing

/// A store in a temporary directory.
final class TestStore {
    private(set) var store: DurableStore
    private var options: StoreOptions

    init() throws {
        var template = Array("/tmp/sluice-queues-XXXXXX".utf8CString)
        let path = template.withUnsafeMutableBufferPointer { buffer in
            buffer.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
        }
        options = StoreOptions(directory: try #require(path))
        options.log.segmentBytes = 4 << 20
        options.log.reserveBytes = 0
        store = try DurableStore.open(options).store
    }

    deinit {
        store.close()
        let directory = options.log.directory
        for name in SystemFiles().list(directory) ?? [] { unlink(directory + "/" + name) }
        rmdir(directory)
    }

    func reopen() throws {
        store.close()
        store = try DurableStore.open(options).store
    }
}
