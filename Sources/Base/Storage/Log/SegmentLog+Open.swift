import Buffers
import Glibc

extension SegmentLog {
    /// Where reading begins when a snapshot holds what stands before.
    package struct Start {
        package var location: LogLocation
        /// Of the first record at `location`.
        package var sequence: UInt64
    }

    /// What ``open(options:files:from:visit:)`` gives back.
    package struct Opened {
        package var log: SegmentLog
        /// In the log's order, the one that is being filled included.
        package var segments: [Segment]
        package var report: RecoveryReport
    }

    /// Opens the log in a directory and reads it from its beginning, or from a snapshot's end. Blocks.
    ///
    /// A torn tail of the newest segment is cut off; damage elsewhere is reported and skipped (or ends the opening, as
    /// the options say). Records that are not exactly what was written are never handed to `visit`.
    ///
    /// - Parameters:
    ///   - start: see ``Start``; must have been taken from this log.
    ///   - visit: each record, in order.
    package static func open(
        options: LogOptions, files: any FileOperations, from start: Start? = nil, visit: (LogRecord) -> Void
    ) throws(StorageError) -> Opened {
        try files.createDirectory(options.directory)
        let lock = try lock(options.directory, files)
        let list = SegmentList(descriptor: lock, files: files)
        var reader = LogReader(options: options, files: files, expected: list.expected)
        do throws(StorageError) {
            try reader.read(from: start, visit)
            let log = SegmentLog(
                options: options, files: files, lockDescriptor: lock, segmentList: list,
                lastSequence: reader.sequence, continuing: reader.continuing, nextNumber: reader.nextNumber,
                unsynced: reader.unsynced)
            list.replace(with: Set(reader.segments.map(\.number)))
            try log.start()
            if reader.segments.last !== log.active { reader.segments.append(log.active) }
            reader.report.segments = reader.segments.count
            return Opened(log: log, segments: reader.segments, report: reader.report)
        } catch {
            files.close(lock)
            throw error
        }
    }

    private static func lock(_ directory: String, _ files: any FileOperations) throws(StorageError) -> Int32 {
        let path = directory + "/lock"
        let descriptor = files.open(path, flags: O_RDWR | O_CREAT)
        guard descriptor >= 0 else { throw .failed(operation: "open", path: path, errno: -descriptor) }
        let code = files.lock(descriptor)
        guard code < 0 else { return descriptor }
        files.close(descriptor)
        if code == -Int(EAGAIN) || code == -Int(EACCES) { throw .inUse(path: directory) }
        throw .failed(operation: "lock", path: path, errno: Int32(-code))
    }
}

/// Reads all segments of a directory, one after another.
private struct LogReader {
    let options: LogOptions
    let files: any FileOperations
    /// Numbers of segments that there must be: see ``SegmentList``.
    let expected: Set<UInt32>
    var segments: [Segment] = []
    var report = RecoveryReport()
    var sequence: UInt64 = 0
    var nextNumber: UInt32 = 1
    /// What was read may be in the kernel's memory alone: it is synced together with what comes.
    var unsynced: [Segment] = []
    /// The newest segment, when more can be appended to it.
    var continuing: (segment: Segment, size: Int)?

    private struct File {
        var segment: Segment
        var size: Int
        var firstSequence: UInt64
    }

    mutating func read(from start: SegmentLog.Start?, _ visit: (LogRecord) -> Void) throws(StorageError) {
        guard let names = files.list(options.directory) else {
            throw .failed(operation: "opendir", path: options.directory, errno: errno)
        }
        let numbers = names.compactMap { LogFormat.segmentNumber(fileName: $0) }.sorted()
        nextNumber = max(numbers.last ?? 0, expected.max() ?? 0) + 1
        for number in expected.subtracting(numbers).sorted() {
            try found(Finding(.missing, file: options.directory + "/" + LogFormat.fileName(number), offset: 0))
        }
        if let start {
            sequence = start.sequence - 1
            nextNumber = max(nextNumber, start.location.segment + 1)
        }
        var previous: UInt32?
        var isStartSeen = start == nil
        for number in numbers {
            let isLast = number == numbers.last
            guard var file = try open(number, isLast: isLast) else { continue }
            if isLast, options.hasAtomicCommits { try cutIncompleteCommit(&file) }
            segments.append(file.segment)
            file.segment.written.store(file.size, ordering: .releasing)
            guard number >= start?.location.segment ?? 0 else {
                // Not read, since the snapshot has it; but to be compacted like any other.
                file.segment.sealedSize = file.size
                continue
            }
            if number == start?.location.segment { isStartSeen = true }
            unsynced.append(file.segment)
            let follows = previous == number - 1 || (start != nil && previous == nil)
            try read(file, start, isLast: isLast, follows: follows, visit)
            previous = number
        }
        if let start, !isStartSeen, !expected.contains(start.location.segment) {
            try found(
                Finding(
                    .missing, file: options.directory + "/" + LogFormat.fileName(start.location.segment),
                    offset: start.location.offset))
        }
    }

    /// A commit never spans segments, so only the newest can end inside one. Damage is left for the reading to report.
    private mutating func cutIncompleteCommit(_ file: inout File) throws(StorageError) {
        var end = LogFormat.headerBytes
        let outcome = try SegmentScanner.scan(
            file.segment, from: end, end: file.size, after: file.firstSequence - 1, isLast: true
        ) {
            if $0.type == LogFormat.commitType { end = $0.location.offset + $0.size }
            return true
        }
        guard end < file.size, !outcome.isSealed, !outcome.findings.contains(where: \.isLoss) else { return }
        let code = files.truncate(file.segment.descriptor, to: end)
        if code < 0 { throw .failed(operation: "ftruncate", path: file.segment.path, errno: Int32(-code)) }
        try found(Finding(.tornTail, file: file.segment.path, offset: end, length: file.size - end))
        file.size = end
    }

    private mutating func found(_ finding: Finding) throws(StorageError) {
        if options.stopsAtDamage, finding.isLoss { throw .damaged(finding) }
        report.findings.append(finding)
    }

    private mutating func open(_ number: UInt32, isLast: Bool) throws(StorageError) -> File? {
        let path = options.directory + "/" + LogFormat.fileName(number)
        let descriptor = files.open(path, flags: O_RDWR)
        guard descriptor >= 0 else { throw .failed(operation: "open", path: path, errno: -descriptor) }
        let size = files.size(descriptor)
        var header = [UInt8](repeating: 0, count: LogFormat.headerBytes)
        let probe = Segment(number: number, salt: 0, path: path, files: files)
        probe.descriptor = descriptor
        let count = header.withUnsafeMutableBytes { probe.read(into: $0, at: 0) }
        guard size >= 0, count >= 0 else {
            throw .failed(operation: "read", path: path, errno: Int32(-min(size, count)))
        }
        let isBlank = header.allSatisfy { $0 == 0 } ? try isZeroed(probe, size: size) : false
        if isLast, count < LogFormat.headerBytes || isBlank {
            // Created, and its content has not reached the disk. If it is listed, only a size without records proves that.
            let isLoss = expected.contains(number) && size != LogFormat.headerBytes
            try found(Finding(isLoss ? .damaged : .tornTail, file: path, offset: 0, length: size))
            try files.removeFile(path)
            return nil
        }
        switch header.withUnsafeBytes({ LogFormat.readHeader($0, segment: number) }) {
        case .intact(let first, let salt):
            let segment = Segment(number: number, salt: salt, path: path, files: files)
            segment.descriptor = descriptor
            probe.descriptor = -1
            return File(segment: segment, size: size, firstSequence: first)
        case .version(let version): throw .unsupportedFormat(path: path, version: version)
        case .damaged:
            try found(Finding(.damaged, file: path, offset: 0, length: size))
            return nil
        }
    }

    /// A power loss can leave a file's size without its sectors.
    private func isZeroed(_ segment: Segment, size: Int) throws(StorageError) -> Bool {
        var window = SegmentWindow(segment, end: size)
        defer { window.deallocate() }
        for offset in stride(from: 0, to: size, by: LogFormat.headerBytes) {
            let bytes = window.bytes(at: offset, count: min(LogFormat.headerBytes, size - offset))
            if let code = window.failure { throw .failed(operation: "pread", path: segment.path, errno: code) }
            guard bytes?.allSatisfy({ $0 == 0 }) == true else { return false }
        }
        return true
    }

    private mutating func read(
        _ file: File, _ start: SegmentLog.Start?, isLast: Bool, follows: Bool, _ visit: (LogRecord) -> Void
    ) throws(StorageError) {
        let segment = file.segment
        var offset = LogFormat.headerBytes
        if let start, start.location.segment == segment.number {
            offset = max(offset, start.location.offset)
            if offset > file.size { try found(Finding(.missing, file: segment.path, offset: file.size)) }
        } else {
            if follows, file.firstSequence != sequence + 1 {
                try found(Finding(.missing, file: segment.path, offset: 0))
            }
            sequence = max(sequence, file.firstSequence - 1)
        }
        let outcome = try SegmentScanner.scan(
            segment, from: min(offset, file.size), end: file.size, after: sequence, isLast: isLast
        ) {
            visit($0)
            return true
        }
        sequence = outcome.sequence
        report.records += outcome.records
        for finding in outcome.findings { try found(finding) }
        segment.isDamaged = offset > file.size || outcome.findings.contains { $0.isLoss }
        try finish(segment, outcome, isLast: isLast, size: file.size)
    }

    private mutating func finish(
        _ segment: Segment, _ outcome: SegmentScanner.Outcome, isLast: Bool, size: Int
    ) throws(StorageError) {
        if outcome.end < size, !segment.isDamaged, isLast {
            let code = files.truncate(segment.descriptor, to: outcome.end)
            if code < 0 { throw .failed(operation: "ftruncate", path: segment.path, errno: Int32(-code)) }
            segment.written.store(outcome.end, ordering: .releasing)
        }
        if isLast, !outcome.isSealed, !segment.isDamaged {
            continuing = (segment, outcome.end)
        } else {
            segment.sealedSize = size
        }
    }
}
