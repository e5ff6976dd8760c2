import Buffers
import CLinux
import Glibc
package import Logging
import RuleFiles
import Synchronization

/// Calls back when the rule files or the files of their tables and schemas change, once per burst of changes. [rule files: inotify, debounced]
///
/// It watches directories, because editors replace files. A missing directory is checked again whenever its parent changes.
/// The targets of symbolic links are watched too. It waits for a file that is being written, since a part of it may be
/// valid and would replace all of its rules.
///
/// `@unchecked Sendable`: one thread starts and stops it; everything else belongs to the watcher's thread.
package final class RuleWatcher: @unchecked Sendable {
    private let paths: [String]
    private static let debounceMilliseconds: Int32 = 200
    private let onChange: @Sendable () -> Void
    private let logger: Logger
    private let stopEvent: Int32
    private let notify: Int32
    private let stopping = Atomic<Bool>(false)
    private var thread: NamedThread?
    private var events = RuleFileEvents()
    /// The longest wait for a burst to end, in milliseconds.
    private static let longestBurst: Int64 = 10_000
    /// The same while a file is open for writing.
    private static let longestWriting: Int64 = 30_000

    /// - Parameters:
    ///   - paths: rule files and directories, as configured.
    ///   - onChange: called on the watcher's thread.
    package init?(paths: [String], logger: Logger, onChange: @escaping @Sendable () -> Void) {
        self.paths = paths
        self.logger = logger
        self.onChange = onChange
        notify = inotify_init1(Int32(IN_CLOEXEC | IN_NONBLOCK))
        stopEvent = eventfd(0, Int32(EFD_CLOEXEC))
        guard notify >= 0, stopEvent >= 0 else {
            logger.warning(
                "Cannot watch the rule files; use SIGHUP to reload them.",
                metadata: ["error": "inotify: \(String(cString: strerror(errno)))"])
            return nil
        }
    }

    deinit {
        close(notify)
        close(stopEvent)
    }

    /// Starts recording changes, which are reported after ``start()``. Call it before the first load.
    package func prepare() { watch(warns: false) }

    package func start() throws {
        watch()
        thread = try NamedThread(
            "rule-watcher",
            orThrow: { _ in ControlError(.failed, "cannot start a thread to watch the rule files") }
        ) { [self] in run() }
    }

    package func stop() {
        stopping.store(true, ordering: .releasing)
        var one: UInt64 = 1
        _ = write(stopEvent, &one, 8)
        thread?.join()
        thread = nil
    }

    private func watch(warns: Bool = true) {
        let names = IN_CREATE | IN_DELETE | IN_MOVED_TO | IN_MOVED_FROM | IN_DELETE_SELF | IN_MOVE_SELF
        let mask = UInt32(IN_CLOSE_WRITE | names | IN_MASK_ADD)
        let changes = UInt32(IN_MODIFY | IN_CLOSE_WRITE | IN_ATTRIB | IN_DELETE_SELF | IN_MOVE_SELF | IN_MASK_ADD)
        var directories: Set<Int32> = []
        let attached = RuleFileFinder.attachedFiles(paths)
        let existing = Set(attached.filter { access($0, F_OK) == 0 || RuleFileFinder.target(ofLink: $0) != nil })
        let paths = paths + existing
        for path in paths {
            let isFile = RuleFileFinder.isRuleFile(name(path)) || existing.contains(path)
            let directory = isFile ? parentFolder(of: path) : path
            // Other files beside a single one, such as a log, may be written all the time. Attributes: who may read a file.
            var watch = inotify_add_watch(notify, directory, isFile ? mask : mask | UInt32(IN_MODIFY | IN_ATTRIB))
            if isFile { _ = inotify_add_watch(notify, path, changes) }
            if watch < 0 { watch = inotify_add_watch(notify, parentFolder(of: directory), mask) }
            if watch < 0, warns {
                logger.warning("Cannot watch a rule directory.", metadata: ["path": "\(directory)"])
            }
            directories.insert(watch)
        }
        for link in RuleFileFinder.links(paths) where inotify_add_watch(notify, link, changes) < 0 {
            // A dangling link: its directory reports when that changes.
            let target = RuleFileFinder.target(ofLink: link)
            let watch = target.map { inotify_add_watch(notify, parentFolder(of: $0), mask) } ?? -1
            directories.insert(watch)
            guard watch < 0, warns else { continue }
            logger.warning("Cannot watch the target of a rule file's symbolic link.", metadata: ["path": "\(link)"])
        }
        // A deployment may point a symbolic link in a path at a new release.
        let links = (self.paths + attached).flatMap(RuleFileFinder.linksOnWay)
        let missing = attached.filter { !existing.contains($0) }.map(firstMissingLevel)
        watch(entries: links + missing, UInt32(names | IN_MASK_ADD), except: directories)
    }

    /// Watches directories for these entries alone.
    /// - Parameter directories: the watches whose events all count.
    private func watch(entries: [String], _ mask: UInt32, except directories: Set<Int32>) {
        // Earlier watches stay in the kernel, and must not begin to count.
        events.names = events.names.filter { !directories.contains($0.key) }.mapValues { _ in [] }
        for entry in entries {
            let watch = inotify_add_watch(notify, parentFolder(of: entry), mask)
            guard watch >= 0, !directories.contains(watch) else { continue }
            // The empty name is the directory itself.
            events.names[watch, default: []].formUnion(["", name(entry)])
        }
    }

    /// The path, or its first folder that does not exist.
    private func firstMissingLevel(of path: String) -> String {
        var path = path
        while case let folder = parentFolder(of: path), folder != path, access(folder, F_OK) != 0 { path = folder }
        return path
    }

    private func name(_ path: String) -> String { path.split(separator: "/").last.map(String.init) ?? path }

    private func run() {
        while !stopping.load(ordering: .acquiring) {
            guard wait(milliseconds: -1) else { return }
            guard drain() else { continue }
            waitForEndOfBurst()
            guard !stopping.load(ordering: .acquiring) else { return }
            watch()
            onChange()
        }
    }

    /// A burst ends when nothing has come for a moment and no file is half written.
    private func waitForEndOfBurst() {
        let begun = MonotonicClock.milliseconds
        while !stopping.load(ordering: .acquiring) {
            let isQuiet = !wait(milliseconds: Self.debounceMilliseconds)
            if !isQuiet { _ = drain() }
            let longest = events.isWriting ? Self.longestWriting : Self.longestBurst
            guard !(isQuiet && !events.isWriting), MonotonicClock.milliseconds - begun < longest else { break }
        }
        events.forgetUnfinished()
    }

    /// - Returns: whether there is an event to be read; false for none in time, and at the end.
    private func wait(milliseconds: Int32) -> Bool {
        var polls = [
            pollfd(fd: notify, events: Int16(POLLIN), revents: 0),
            pollfd(fd: stopEvent, events: Int16(POLLIN), revents: 0),
        ]
        while poll(&polls, 2, milliseconds) < 0 { guard errno == EINTR else { return false } }
        return polls[1].revents == 0 && polls[0].revents != 0
    }

    /// - Returns: whether there was a reason to read the rules again.
    private func drain() -> Bool {
        var buffer = [UInt8](repeating: 0, count: 16_384)
        var isReason = false
        while case let count = read(notify, &buffer, buffer.count), count > 0 {
            if events.take(buffer[..<count]) { isReason = true }
        }
        return isReason
    }
}
