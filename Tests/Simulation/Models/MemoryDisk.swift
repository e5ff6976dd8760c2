import Glibc
import Storage

/// A node's disk. Names change atomically and durably; a file's bytes are durable once they are synced.
final class MemoryDisk {
    final class File {
        var bytes: [UInt8] = []
        var syncedCount = 0
        /// Room that is taken without content.
        var allocated = 0

        var size: Int { max(bytes.count, allocated) }
    }

    var files: [String: File] = [:]
    var directories: Set<String> = ["/data"]
    /// Free bytes; nil while there is plenty.
    var room: Int?
    var failsReads = false

    func losePower() { for file in files.values { file.bytes.removeLast(max(0, file.bytes.count - file.syncedCount)) } }
}

/// A disk as one process uses it.
///
/// `@unchecked Sendable`: the simulation has one thread.
final class ProcessFiles: FileOperations, @unchecked Sendable {
    /// The process was killed, so nothing that it does has an effect.
    var isDead = false
    private let disk: MemoryDisk
    private var descriptors: [Int32: MemoryDisk.File] = [:]
    private var lastDescriptor: Int32 = 0

    init(_ disk: MemoryDisk) { self.disk = disk }

    private func withFile(_ descriptor: Int32, _ body: (MemoryDisk.File) -> Int) -> Int {
        guard !isDead, let file = descriptors[descriptor] else { return -Int(EIO) }
        return body(file)
    }

    /// - Returns: false if there is no room.
    private func resize(_ file: MemoryDisk.File, to size: Int) -> Bool {
        guard let room = disk.room else { return true }
        guard size - file.size <= room else { return false }
        disk.room = room - (size - file.size)
        return true
    }

    func open(_ path: String, flags: Int32) -> Int32 {
        guard !isDead else { return -EIO }
        if disk.files[path] == nil {
            guard flags & O_CREAT != 0, disk.directories.contains(Self.parent(of: path)) else { return -ENOENT }
            disk.files[path] = MemoryDisk.File()
        } else if flags & O_EXCL != 0 {
            return -EEXIST
        }
        lastDescriptor += 1
        descriptors[lastDescriptor] = disk.files[path]
        if flags & O_TRUNC != 0 { _ = truncate(lastDescriptor, to: 0) }
        return lastDescriptor
    }

    func close(_ descriptor: Int32) { descriptors[descriptor] = nil }

    func write(_ descriptor: Int32, _ vectors: UnsafePointer<iovec>, count: Int, at offset: Int) -> Int {
        withFile(descriptor) { file in
            let parts = (0..<count).map {
                UnsafeRawBufferPointer(start: vectors[$0].iov_base, count: vectors[$0].iov_len)
            }
            let end = parts.reduce(offset) { $0 + $1.count }
            guard resize(file, to: max(file.size, end)) else { return -Int(ENOSPC) }
            if end > file.bytes.count { file.bytes += [UInt8](repeating: 0, count: end - file.bytes.count) }
            var position = offset
            for part in parts {
                file.bytes.withUnsafeMutableBytes {
                    UnsafeMutableRawBufferPointer(rebasing: $0[position...]).copyMemory(from: part)
                }
                position += part.count
            }
            return end - offset
        }
    }

    func read(_ descriptor: Int32, into buffer: UnsafeMutableRawBufferPointer, at offset: Int) -> Int {
        withFile(descriptor) { file in
            guard !disk.failsReads else { return -Int(EIO) }
            let count = min(buffer.count, file.bytes.count - offset)
            guard count > 0 else { return 0 }
            file.bytes.withUnsafeBytes {
                buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[offset..<offset + count]))
            }
            return count
        }
    }

    func size(_ descriptor: Int32) -> Int { withFile(descriptor, \.size) }

    func sync(_ descriptor: Int32) -> Int {
        withFile(descriptor) { file in
            file.syncedCount = file.bytes.count
            return 0
        }
    }

    func truncate(_ descriptor: Int32, to size: Int) -> Int {
        withFile(descriptor) { file in
            _ = resize(file, to: min(size, file.size))
            file.bytes.removeLast(max(0, file.bytes.count - size))
            file.allocated = min(file.allocated, size)
            file.syncedCount = min(file.syncedCount, size)
            return 0
        }
    }

    func allocate(_ descriptor: Int32, size: Int) -> Int {
        withFile(descriptor) { file in
            guard resize(file, to: max(size, file.size)) else { return -Int(ENOSPC) }
            file.allocated = size
            return 0
        }
    }

    func remove(_ path: String) -> Int {
        guard !isDead else { return -Int(EIO) }
        if disk.files.removeValue(forKey: path) != nil { return 0 }
        guard let names = list(path) else { return -Int(ENOENT) }
        guard names.isEmpty else { return -Int(ENOTEMPTY) }
        disk.directories.remove(path)
        return 0
    }

    func exists(_ path: String) -> Bool { disk.files[path] != nil || disk.directories.contains(path) }

    func rename(_ path: String, to newPath: String) -> Int {
        guard !isDead else { return -Int(EIO) }
        guard exists(path) else { return -Int(ENOENT) }
        guard list(newPath)?.isEmpty ?? true else { return -Int(ENOTEMPTY) }
        func moved(_ name: String) -> String? {
            name == path || name.hasPrefix(path + "/") ? newPath + name.dropFirst(path.count) : nil
        }
        for name in Array(disk.files.keys) {
            if let target = moved(name) { disk.files[target] = disk.files.removeValue(forKey: name) }
        }
        disk.directories = Set(disk.directories.map { moved($0) ?? $0 })
        return 0
    }

    func makeDirectory(_ path: String) -> Int {
        guard !isDead else { return -Int(EIO) }
        guard disk.directories.contains(Self.parent(of: path)) else { return -Int(ENOENT) }
        disk.directories.insert(path)
        return 0
    }

    func syncDirectory(_ path: String) -> Int { isDead ? -Int(EIO) : 0 }

    func list(_ directory: String) -> [String]? {
        guard disk.directories.contains(directory) else { return nil }
        return (Array(disk.files.keys) + disk.directories).filter { Self.parent(of: $0) == directory }
            .map { String($0.dropFirst(directory.count + 1)) }.sorted()
    }

    func freeBytes(_ directory: String) -> Int { disk.room ?? 1 << 30 }
    /// Small, so that segments are.
    func diskBytes(_ directory: String) -> Int { 32 << 20 }
    func lock(_ descriptor: Int32) -> Int { 0 }

    private static func parent(of path: String) -> String { path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "" }
}
