import Glibc
import Storage

/// A disk as one process uses it.
///
/// `@unchecked Sendable`: the simulation has one thread.
final class ProcessFiles: FileOperations, @unchecked Sendable {
    /// The process was killed, so nothing that it does has an effect.
    var isDead = false
    /// Writes fail without blocking, so that a check can read the files of a process that is being killed.
    var isReadOnly = false
    private let disk: MemoryDisk
    private let pause: ((Int64) -> Void)?
    private var descriptors: [Int32: MemoryFile] = [:]
    private var raftDescriptors: Set<Int32> = []
    private var lastDescriptor: Int32 = 0

    /// - Parameter pause: suspends the caller for that many milliseconds. Without it, no call blocks.
    init(_ disk: MemoryDisk, pause: ((Int64) -> Void)? = nil) {
        self.disk = disk
        self.pause = pause
    }

    /// A WAL's background writer gets no turn meanwhile, since it would block the shards with it.
    var isStalled: Bool { disk.stalls > 0 || disk.syncStalls > 0 }

    func waitWhileStalled() { while disk.stalls > 0, !isDead, let pause { pause(1) } }

    /// Precedes each call that changes the disk.
    /// - Returns: false if the process has ended.
    private func beginChange() -> Bool {
        guard !isReadOnly else { return false }
        if !isDead { disk.countCall() }
        waitWhileStalled()
        return !isDead
    }

    private func changeFile(_ descriptor: Int32, _ body: (MemoryFile) -> Int) -> Int {
        beginChange() ? withFile(descriptor, body) : -Int(EIO)
    }

    private func withFile(_ descriptor: Int32, _ body: (MemoryFile) -> Int) -> Int {
        guard !isDead, let file = descriptors[descriptor] else { return -Int(EIO) }
        return body(file)
    }

    /// - Returns: false if there is no room.
    private func resize(_ file: MemoryFile, to size: Int) -> Bool {
        guard let room = disk.room else { return true }
        guard size - file.size <= room else { return false }
        disk.room = room - (size - file.size)
        return true
    }

    func open(_ path: String, flags: Int32) -> Int32 {
        guard flags & O_CREAT == 0 ? !isDead : beginChange() else { return -EIO }
        if disk.names.directories.contains(path) { return -EISDIR }
        if disk.names.files[path] == nil {
            guard flags & O_CREAT != 0, disk.names.directories.contains(Self.parent(of: path)) else { return -ENOENT }
            disk.changeNames { $0.files[path] = MemoryFile() }
        } else if flags & O_EXCL != 0 {
            return -EEXIST
        }
        lastDescriptor += 1
        let descriptor = lastDescriptor
        descriptors[descriptor] = disk.names.files[path]
        if path.split(separator: "/").contains("raft") { raftDescriptors.insert(descriptor) }
        if flags & O_TRUNC != 0 { _ = truncate(descriptor, to: 0) }
        return descriptor
    }

    func close(_ descriptor: Int32) {
        descriptors[descriptor] = nil
        raftDescriptors.remove(descriptor)
    }

    /// Writes as much as there is room for.
    func write(_ descriptor: Int32, _ vectors: UnsafePointer<iovec>, count: Int, at offset: Int) -> Int {
        changeFile(descriptor) { file in
            let limit = disk.room.map { file.size + $0 } ?? .max
            guard offset < limit else { return -Int(ENOSPC) }
            var end = offset
            for vector in UnsafeBufferPointer(start: vectors, count: count) {
                let part = UnsafeRawBufferPointer(start: vector.iov_base, count: min(vector.iov_len, limit - end))
                _ = resize(file, to: max(file.size, end + part.count))
                file.write(part, at: end)
                end += part.count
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
        if disk.syncLatency > 0, raftDescriptors.contains(descriptor) { pause?(disk.syncLatency) }
        while disk.syncStalls > 0, !isDead, let pause { pause(1) }
        return changeFile(descriptor) { file in
            file.sync()
            return 0
        }
    }

    func truncate(_ descriptor: Int32, to size: Int) -> Int {
        changeFile(descriptor) { file in
            guard resize(file, to: size) else { return -Int(ENOSPC) }
            file.truncate(to: size)
            return 0
        }
    }

    func allocate(_ descriptor: Int32, size: Int) -> Int {
        changeFile(descriptor) { file in
            guard resize(file, to: max(size, file.size)) else { return -Int(ENOSPC) }
            file.allocated = size
            return 0
        }
    }

    func remove(_ path: String) -> Int {
        guard beginChange() else { return -Int(EIO) }
        if let file = disk.names.files[path] {
            _ = resize(file, to: 0)
            disk.changeNames { $0.files[path] = nil }
            return 0
        }
        guard let names = list(path) else { return -Int(ENOENT) }
        guard names.isEmpty else { return -Int(ENOTEMPTY) }
        disk.changeNames { $0.directories.remove(path) }
        return 0
    }

    func exists(_ path: String) -> Bool { disk.names.files[path] != nil || disk.names.directories.contains(path) }

    func rename(_ path: String, to newPath: String) -> Int {
        guard beginChange() else { return -Int(EIO) }
        guard exists(path) else { return -Int(ENOENT) }
        guard list(newPath)?.isEmpty ?? true else { return -Int(ENOTEMPTY) }
        func moved(_ name: String) -> String? {
            name == path || name.hasPrefix(path + "/") ? newPath + name.dropFirst(path.count) : nil
        }
        disk.changeNames { names in
            for name in Array(names.files.keys) {
                if let target = moved(name) { names.files[target] = names.files.removeValue(forKey: name) }
            }
            names.directories = Set(names.directories.map { moved($0) ?? $0 })
        }
        return 0
    }

    func makeDirectory(_ path: String) -> Int {
        guard beginChange() else { return -Int(EIO) }
        guard !disk.names.directories.contains(path) else { return 0 }
        guard disk.names.directories.contains(Self.parent(of: path)) else { return -Int(ENOENT) }
        disk.changeNames { $0.directories.insert(path) }
        return 0
    }

    func syncDirectory(_ path: String) -> Int {
        guard beginChange() else { return -Int(EIO) }
        guard disk.names.directories.contains(path) else { return -Int(ENOENT) }
        disk.syncNames()
        return 0
    }

    func list(_ directory: String) -> [String]? {
        guard disk.names.directories.contains(directory) else { return nil }
        return (Array(disk.names.files.keys) + disk.names.directories).filter { Self.parent(of: $0) == directory }
            .map { String($0.dropFirst(directory.count + 1)) }.sorted()
    }

    func freeBytes(_ directory: String) -> Int { disk.room ?? 1 << 30 }
    /// Small, so that segments are.
    func diskBytes(_ directory: String) -> Int { 32 << 20 }
    func lock(_ descriptor: Int32) -> Int { 0 }

    private static func parent(of path: String) -> String { path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "" }
}
