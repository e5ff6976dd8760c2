import Buffers
package import ConfigSchema
import Glibc

/// Finds and reads rule files. Blocks on the file system.
package enum RuleFileFinder {
    /// The files that `paths` name, directories' in name order, read, and after them the data of their tables and schemas. What cannot be read is an error; skipped files that
    /// may be meant as rule files are named.
    ///
    /// - Parameter missingIsError: false lets a path that is not there pass in silence: the default directory.
    package static func sources(_ paths: [String], missingIsError: Bool = true) -> (
        sources: [SourceFile], problems: [ConfigProblem]
    ) {
        let (found, problems) = ruleFiles(paths, missingIsError: missingIsError)
        let attachments = Attachment.all(in: found)
        // A rule file that names itself stays one.
        let attached = Set(attachments.flatMap(\.paths)).subtracting(attachments.map(\.owner.key.source.name))
        // An attached file is not a rule file, and its table or schema reports what is wrong with it.
        var reported = problems.filter { problem in
            !attached.contains {
                $0 == problem.file || problem.code == .skippedFile && $0.hasPrefix(problem.file + "/")
            }
        }
        var sources: [SourceFile] = []
        for source in found where !attached.contains(source.name) {
            if let note = SkippedFile.schema(source) { reported.append(note) } else { sources.append(source) }
        }
        return (sources + attachments.flatMap(AttachedData.parts(of:)), reported)
    }

    /// The files that the tables and schemas of the rule files need, and the places where a missing one may appear.
    package static func attachedFiles(_ paths: [String]) -> [String] {
        Set(Attachment.all(in: ruleFiles(paths, missingIsError: false).sources).flatMap(\.paths)).sorted()
    }

    private static func ruleFiles(_ paths: [String], missingIsError: Bool) -> (
        sources: [SourceFile], problems: [ConfigProblem]
    ) {
        var sources: [SourceFile] = []
        var problems: [ConfigProblem] = []
        var seen: Set<String> = []
        func report(_ path: String, _ message: String) {
            problems.append(
                ConfigProblem(
                    .unreadableFile, message, in: SourceFile(name: path, bytes: []),
                    at: SourcePosition(line: 1, column: 1)))
        }
        func read(_ path: String) {
            guard seen.insert(path).inserted else { return }
            do throws(FileReading.Failure) {
                sources.append(SourceFile(name: path, bytes: try FileReading.contents(ofFile: path)))
            } catch {
                report(path, "the rule file cannot be read: \(error)")
            }
        }
        for path in paths {
            if let files = files(inDirectory: path) {
                files.forEach(read)
                problems += skipped(inDirectory: path, of: paths, namesAll: files.isEmpty)
            } else if access(path, F_OK) == 0 {
                read(path)
            } else if missingIsError {
                report(path, "there is no such file or directory")
            }
        }
        return (sources, problems)
    }

    /// Rule files that are symbolic links: what they lead to changes without a change of their directories.
    package static func links(_ paths: [String]) -> [String] {
        paths.flatMap { files(inDirectory: $0) ?? [$0] }.filter { path in
            var status = stat()
            return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFLNK
        }
    }

    /// Where a symbolic link leads, whether anything is there or not; nil for what is none.
    package static func target(ofLink path: String) -> String? {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &buffer, buffer.count)
        guard count > 0 else { return nil }
        let target = String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
        guard !target.hasPrefix("/"), let slash = path.lastIndex(of: "/") else { return target }
        return path[...slash] + target
    }

    /// The symbolic links that are followed on the way to a path, itself included.
    package static func linksOnWay(to path: String) -> [String] {
        var links: [String] = []
        var rest = path.split(separator: "/").map(String.init)[...]
        var reached = path.hasPrefix("/") ? "/" : ""
        while let name = rest.popFirst() {
            let next = reached + name
            // The system follows no more either.
            guard links.count < 40, let target = Self.target(ofLink: next) else {
                reached = next + "/"
                continue
            }
            links.append(next)
            rest = (target.split(separator: "/").map(String.init) + Array(rest))[...]
            reached = target.hasPrefix("/") ? "/" : ""
        }
        return links
    }

    /// In name order; nil when the path is no directory.
    private static func files(inDirectory path: String) -> [String]? {
        FolderListing.names(in: path)?.filter(isRuleFile).sorted().map { joined(path, $0) }
    }

    private static func joined(_ path: String, _ name: String) -> String {
        path.hasSuffix("/") ? path + name : "\(path)/\(name)"
    }

    /// - Parameter namesAll: whether files that look nothing like a rule file are named too.
    private static func skipped(inDirectory path: String, of paths: [String], namesAll: Bool) -> [ConfigProblem] {
        (FolderListing.names(in: path) ?? []).filter { !$0.hasPrefix(".") && !isRuleFile($0) }.sorted().compactMap {
            name in
            let entry = joined(path, name)
            if let below = files(inDirectory: entry) {
                return below.isEmpty || paths.contains(entry) || paths.contains(entry + "/")
                    ? nil : SkippedFile.folder(entry)
            }
            return SkippedFile.file(entry, name: name, namesAll: namesAll)
        }
    }

    static let extensions = ["yaml", "yml", "json"]

    /// The extension may be in any letter case. Hidden files (editors' swap files, Kubernetes' `..data`) are none.
    package static func isRuleFile(_ name: String) -> Bool {
        !name.hasPrefix(".") && extensions.contains { name.lowercased().hasSuffix(".\($0)") }
    }
}
