internal import Buffers
import Dispatcher
internal import Glibc
import RowQueue

/// Appends lines to files.
///
/// A batch is written whole or not at all: if a write fails (a full disk), every file of the batch is cut back to
/// where it was, and the batch is tried again. So no line is ever torn or doubled by a failure the process survives;
/// a line torn by a full disk or a power loss is cut off when the file is opened again, where it shows that it is one. Files are renamed between lines only.
///
/// Confined to its thread.
final class FileSink: Sink {
    private let settings: FileSettings
    private let path: FilePath
    private let note: @Sendable (FileEvent) -> Void
    private var base: OpenDirectory?
    private var schedule: RotationSchedule
    private var maintenance: FileMaintenanceLoop?
    private var nextTimer: Int64 = 0
    private var files: [String: OpenFile] = [:]
    /// Files that the batch under way has lines for.
    private var touched: [OpenFile] = []
    private var uses: UInt64 = 0
    private var last: (target: [UInt8], file: OpenFile)?
    private var nextSync: Int64?
    private var obstacles = FileObstacles()
    private static let writeSize = 64 * 1024
    /// Records of the batch under way that were appended, and of those the ones that are beyond taking back.
    private var appended = 0
    private var committed = 0
    /// Places of those whose files can't be opened, and why the last one can't.
    private var obstructed: [Int] = []
    /// What they were to be written to: all that follows for the same file waits behind them, also when it can be opened by then.
    private var obstructedTargets: Set<[UInt8]> = []
    private var obstacle: FileError?
    private var attempt = 0

    /// - Parameter note: is told what an operator should know; called on the sink's thread and on the maintenance thread.
    init(_ settings: FileSettings, _ path: FilePath, note: @escaping @Sendable (FileEvent) -> Void) {
        self.settings = settings
        self.path = path
        self.note = note
        schedule = RotationSchedule(settings, path)
    }

    func open() throws(SinkFailure) {
        // Started first, because retention may have to free the space for a new file.
        if settings.needsMaintenance, maintenance == nil {
            let loop = try FileMaintenanceLoop(settings, path, note: note)
            try loop.start()
            maintenance = loop
        }
        do throws(FileError) {
            base = try OpenDirectory(path: path.directory, create: true)
            // A path that never changes is opened at once: a wrong one shows at the start, and a torn line is repaired.
            if let constant = path.constant { _ = try file(constant, MonotonicClock.nanoseconds) }
        } catch {
            base = nil
            throw SinkFailure(error.text)
        }
    }

    func write(_ batch: SinkBatch, completion: WriteCompletion) { completion(write(batch, now: batch.startedAt)) }

    private func write(_ batch: SinkBatch, now: Int64) -> WriteOutcome {
        attempt = batch.attempt
        appended = 0
        committed = 0
        obstructed.removeAll(keepingCapacity: true)
        if !obstructedTargets.isEmpty { obstructedTargets.removeAll() }
        obstacle = nil
        do throws(FileError) {
            for index in 0..<batch.count {
                let record = batch[index]
                if !obstructedTargets.isEmpty, obstructedTargets.contains(Array(record.target)) {
                    obstructed.append(index)
                } else {
                    do throws(FileError) { try add(record, now) } catch {
                        guard error.isObstacle else { throw error }
                        obstructed.append(index)
                        obstructedTargets.insert(Array(record.target))
                        obstacle = error
                    }
                }
                appended = index + 1
            }
            try commit()
            guard let obstacle else { return WriteOutcome(.delivered) }
            return WriteOutcome(.obstructed(reason: obstacle.text), delivered: batch.count, except: obstructed)
        } catch {
            return WriteOutcome(
                .retryable(reason: rollBack(error)), delivered: committed, except: obstructed.filter { $0 < committed })
        }
    }

    private func add(_ record: RowFrame, _ now: Int64) throws(FileError) {
        let current = try file(for: record, now)
        guard now >= current.nextRotation, schedule.mustRotate(current, adding: record.body.count) else {
            return try append(record, to: current, now)
        }
        // What stands in front of it is complete first, so that a failure later takes nothing of it back.
        try commit()
        guard try rotate(current, now) else { return try append(record, to: current, now) }
        try append(record, to: try file(for: record, now), now)
    }

    private func append(_ record: RowFrame, to file: OpenFile, _ now: Int64) throws(FileError) {
        if file.isEmpty { file.period = schedule.period(of: schedule.now) }
        file.lastWrite = now
        if touched.last !== file, !touched.contains(where: { $0 === file }) { touched.append(file) }
        file.buffer.append(record.body)
        if file.buffer.count >= Self.writeSize { try file.flush() }
    }

    /// Writes what is buffered; the lines so far count.
    private func commit() throws(FileError) {
        for file in touched { try file.flush() }
        switch settings.sync {
        case .never: break
        case .always: for file in touched { try file.sync() }
        case .interval(let interval):
            if nextSync == nil { nextSync = MonotonicClock.nanoseconds.addingSaturating(interval.nanoseconds) }
        }
        if let deleted = touched.first(where: \.isDeleted) {
            throw FileError(text: "\(deleted.path) was deleted; the batch is written to a new file", number: ENOENT)
        }
        for file in touched { file.commit() }
        committed = appended
        touched.removeAll(keepingCapacity: true)
    }

    /// - Returns: the reason, with what went wrong on the way back.
    private func rollBack(_ error: FileError) -> String {
        var reason = error.text
        for file in touched {
            do throws(FileError) {
                try file.rollBack()
            } catch {
                // The file is closed; opening it again cuts off what is torn.
                reason += "; " + error.text
                forget(file)
            }
        }
        touched.removeAll(keepingCapacity: true)
        for file in Array(files.values) where file.isDeleted { forget(file) }
        return reason
    }

    func tick(now: Int64) -> Int64? {
        if let due = nextSync, due <= now {
            nextSync = nil
            for file in files.values {
                do throws(FileError) { try file.sync() } catch { note(.syncFailed(error.text)) }
            }
        }
        guard schedule.needsTimer else { return nextSync }
        if nextTimer <= now {
            runTimer(now)
            nextTimer = schedule.hasDueFiles ? now : now.addingSaturating(1_000_000_000)
        }
        return min(nextSync ?? .max, nextTimer)
    }

    func close() {
        for file in files.values {
            if settings.sync != .never {
                do throws(FileError) { try file.sync() } catch { note(.syncFailed(error.text)) }
            }
            file.closeAll()
        }
        files.removeAll()
        last = nil
        base = nil
        maintenance?.stop()
        maintenance = nil
    }
}

// Open files.
extension FileSink {
    private func file(for record: RowFrame, _ now: Int64) throws(FileError) -> OpenFile {
        let target = record.target
        if let last, target.elementsEqual(last.target), now - last.file.lastCheck < 1_000_000_000 { return last.file }
        let name = target.isEmpty ? path.constant ?? "" : String(decoding: target, as: UTF8.self)
        let file = try file(name, now)
        last = (Array(target), file)
        return file
    }

    private func file(_ name: String, _ now: Int64) throws(FileError) -> OpenFile {
        uses += 1
        if let known = files[name] {
            known.lastUse = uses
            if now - known.lastCheck < 1_000_000_000 { return known }
            known.lastCheck = now
            if isInPlace(known) { return known }
            // Somebody moved or deleted it: what was meant for it is written, then a new one is begun.
            try commit()
            try close(known)
        }
        let base = try currentBase()
        if files.count >= max(1, settings.maxOpenFiles) { try closeLeastUsed() }
        let file: OpenFile
        do throws(FileError) { file = try openFile(name, below: base, now) } catch {
            throw path.constant == nil ? obstacles.classify(error, of: name, attempt: attempt, note: note) : error
        }
        file.period = schedule.period(of: file.size > 0 ? file.period : schedule.now)
        file.lastUse = uses
        files[name] = file
        obstacles.clear(name)
        return file
    }

    /// The sink's directory; opened again, with all files, if it was moved or deleted.
    private func currentBase() throws(FileError) -> OpenDirectory {
        if let base, base.isAt(path.directory) { return base }
        try commit()
        for file in Array(files.values) { try close(file) }
        let opened = try OpenDirectory(path: path.directory, create: true)
        base = opened
        return opened
    }

    private func isInPlace(_ file: OpenFile) -> Bool {
        guard let base else { return false }
        return base.isAt(path.directory) && file.findAgain(below: base.descriptor)
    }

    private func openFile(_ name: String, below base: OpenDirectory, _ now: Int64) throws(FileError) -> OpenFile {
        let file = try OpenFile(name, base: base.descriptor, now: now, isSynced: settings.sync != .never)
        do throws(FileError) {
            switch try file.repair() {
            case .none: break
            case .ended: note(.ended(path: name))
            case .cut(let bytes): note(.repaired(path: name, bytes: bytes))
            }
            return file
        } catch {
            file.closeAll()
            throw error
        }
    }

    private func closeLeastUsed() throws(FileError) {
        guard let oldest = files.values.min(by: { $0.lastUse < $1.lastUse }) else { return }
        // Its lines of the batch under way are beyond taking back once it is closed.
        if touched.contains(where: { $0 === oldest }) { try commit() }
        try close(oldest)
    }

    private func close(_ file: OpenFile) throws(FileError) {
        if settings.sync != .never { try file.sync() }
        schedule.noteClosed(file)
        forget(file)
    }

    private func forget(_ file: OpenFile) {
        if last?.file === file { last = nil }
        files[file.path] = nil
        file.closeAll()
    }
}

// Rotation.
extension FileSink {
    /// Rotates and closes the files that are due by time alone.
    private func runTimer(_ now: Int64) {
        for file in Array(files.values) where files[file.path] === file {
            do throws(FileError) {
                if try rotateIfDue(file, now) {
                    if let constant = path.constant { _ = try self.file(constant, now) }
                } else if schedule.isIdle(file, at: now) {
                    try close(file)
                    maintenance?.wake()
                }
            } catch { note(.rotationFailed(error.text)) }
        }
        // Closed files may be many, so they take turns with batches.
        let deadline = MonotonicClock.nanoseconds + 50_000_000
        while MonotonicClock.nanoseconds < deadline, let name = schedule.nextClosedFile() {
            do throws(FileError) {
                if try base?.status(of: name) != nil { _ = try rotateIfDue(try file(name, now), now) }
            } catch { note(.rotationFailed(error.text)) }
        }
    }

    private func rotateIfDue(_ file: OpenFile, _ now: Int64) throws(FileError) -> Bool {
        guard now >= file.nextRotation, schedule.isDue(file) else { return false }
        return try rotate(file, now)
    }

    /// - Returns: false when the file keeps its name: a name too long for more, or a file that may only grow. It is tried again in a minute.
    private func rotate(_ file: OpenFile, _ now: Int64) throws(FileError) -> Bool {
        if settings.sync != .never { try file.sync() }
        // If it was moved or deleted, its name may be another file's by now.
        guard isInPlace(file) else {
            forget(file)
            return true
        }
        do throws(FileError) { try FileRotation.rename(file.name, in: file.directory, at: schedule.now) } catch {
            if file.nextRotation == 0 { note(.rotationFailed(error.text)) }
            file.nextRotation = now.addingSaturating(60_000_000_000)
            return false
        }
        do throws(FileError) {
            try FileRotation.retain(
                settings.maxFiles, of: file.name, in: file.directory, includingCompressed: settings.compression != .none
            )
        } catch {
            note(.retentionFailed(error.text))
        }
        forget(file)
        maintenance?.wake()
        return true
    }
}
