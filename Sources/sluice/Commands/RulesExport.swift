import ArgumentParser
import Buffers
import ConfigSchema
import Control
import FoundationEssentials
import Glibc
import RuleEngine
import RuleFiles

extension Rules {
    struct Export: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "export", abstract: "Print the rules of the node or its cluster, or write them back as files.",
            discussion: "Exit codes: 0 done, 1 failed, 3 node not reachable, 5 a file in the folder is in the way.")

        @OptionGroup var target: NodeTarget
        @Option(
            help: ArgumentHelp(
                "Write the nodes' rule files, with their tables and schemas, into this folder.", valueName: "folder"),
            completion: .directory)
        var to: String?
        @Flag(help: "With --to: also write the applied files and the API's objects, which the cluster keeps owning.")
        var all = false
        @Flag(help: "With --to: replace files that differ.") var overwrite = false

        func validate() throws {
            if to == "" { throw ValidationError("--to needs a folder.") }
            if to == nil, all || overwrite { throw ValidationError("--all and --overwrite need --to.") }
        }

        func run(on node: NodeSession) throws {
            if let to { return try write(to: to, on: node) }
            try node.show(RuleOperations.export, Empty()) { files in
                let text = Self.concatenated(files)
                try warnOfOtherOrder(in: [SourceFile(name: "", text: text)], on: node)
                return text
            }
        }

        /// Files cannot tell that the API's transformations run last, nor one file what the names of several did.
        private func warnOfOtherOrder(in sources: [SourceFile], on node: NodeSession) throws {
            let written = TransformationPlace.all(in: RuleDocuments(sources)).sorted { $0.value < $1.value }.map(\.key)
            guard written.count > 1 else { return }
            let running = try node.client.run(TransformationOperations.list, Empty()).map(\.name).filter(
                written.contains)
            guard running != written else { return }
            Problems.print(
                line: "The exported transformations would run in another order.\n"
                    + "Next: move them into this order before you use the export: \(running.joined(separator: ", "))")
        }

        private static func concatenated(_ files: [RuleOperations.File]) -> String {
            var previous = RuleVersion.unversioned
            return files.map { file in
                let source = SourceFile(name: file.path, text: file.text)
                // Version 2 of the previous file must not reach this file's first documents.
                let reset = previous == .v2 && !source.beginsWithVersion ? "version: 1\n---\n" : ""
                previous = source.ruleVersion
                let owner = file.owner.flatMap { $0.isEmpty ? nil : " of \($0)" } ?? ""
                return "# \(file.path)\(owner)\n---\n" + reset + file.text + (file.text.utf8.last == 10 ? "" : "\n")
            }.joined()
        }

        private func write(to path: String, on node: NodeSession) throws {
            let committed = try node.client.run(RuleOperations.files, Empty())
            let files = committed.filter { all || $0.isFromNode }
            let writer = RuleFolderWriter(folder: path.hasSuffix("/") ? path : path + "/", overwrites: overwrite)
            var layout = RuleFolder { access($0.hasPrefix("/") ? $0 : writer.folder + $0, F_OK) == 0 }
            var owners: Set<String?> = []
            for owner in files.map(\.owner) where owners.insert(owner).inserted {
                layout.add(files.filter { $0.owner == owner }.map { SourceFile(name: $0.path, text: $0.text) })
            }
            let results = try writer.write(layout)
            try node.print(results, text: results.lines(or: "No rules come from a node's files.", \.line))
            try warnOfOtherOrder(
                in: layout.files.filter { $0.definitions != nil }.map { SourceFile(name: $0.path, bytes: $0.bytes) },
                on: node)
            if files.count < committed.count {
                Problems.print(line: "Applied rules and those of the API need no files; --all writes them too.")
            }
            guard results.contains(where: { [.differs, .duplicate].contains($0.result) }) else { return }
            Problems.print(
                line: "Some files were not written.\n"
                    + "Next: export to an empty folder and compare; --overwrite replaces the files that differ, unless there is a duplicate"
            )
            throw ExitCode(5)
        }
    }
}

/// Writes exported rule files, and leaves alone what is in their way.
private struct RuleFolderWriter {
    struct Outcome: Encodable {
        enum Result: String, Encodable { case written, unchanged, replaced, differs, duplicate }

        let path: String
        var result: Result
        var note: String?

        var line: String { "\(result.rawValue.padded(to: 10))\(path.escaped)" + (note.map { ": \($0.escaped)" } ?? "") }
    }

    /// Ends with a slash.
    let folder: String
    let overwrites: Bool

    func write(_ layout: RuleFolder) throws -> [Outcome] {
        let present = RuleFileFinder.sources([folder], missingIsError: false).sources.filter {
            !AttachedData.isPart($0)
        }
        var outcomes = plan(layout.files, among: present, overwrites: overwrites)
        // A replaced file may have had objects of the file that is not written.
        if outcomes.contains(where: { $0.result == .duplicate }) {
            outcomes = plan(layout.files, among: present, overwrites: false)
        }
        let placed = zip(layout.files, outcomes).filter { ![.differs, .duplicate].contains($1.result) }.map(\.0)
        let added = placed.filter { $0.definitions != nil }.map { SourceFile(name: folder + $0.path, bytes: $0.bytes) }
        let kept = present.filter { source in !added.contains { $0.name == source.name } }
        if let id = layout.changedObject(of: placed, in: added + kept) {
            Problems.print(
                line: "Nothing was written: the variables or defaults of other files would change \(id.escaped).\n"
                    + "Next: use --overwrite or an empty folder, or merge by hand what sluice rules export prints")
            throw ExitCode(5)
        }
        for (index, file) in layout.files.enumerated() where [.written, .replaced].contains(outcomes[index].result) {
            outcomes[index].result = try write(file.bytes, to: outcomes[index].path)
        }
        return outcomes
    }

    /// One outcome per file.
    private func plan(_ files: [RuleFolder.File], among present: [SourceFile], overwrites: Bool) -> [Outcome] {
        // Two definitions of one object would make the whole folder invalid.
        var defined: [String: Set<String>] = [:]
        for source in present { defined[source.name] = RuleIndex.definitions([source]) }
        if overwrites { for file in files { defined[folder + file.path] = nil } }
        var outcomes: [Outcome] = []
        for file in files {
            let path = folder + file.path
            let old = FileReading.bytes(ofFile: path)
            let twice = defined.sorted { $0.key < $1.key }.lazy.filter { $0.key != path }.compactMap { other in
                other.value.intersection(file.definitions ?? []).min().map {
                    "\(other.key) also defines \($0.split(separator: ".").joined(separator: " "))"
                }
            }
            if old != file.bytes, let note = twice.first {
                outcomes.append(Outcome(path: path, result: .duplicate, note: note))
                continue
            }
            var status = stat()
            let result: Outcome.Result =
                old == file.bytes
                ? .unchanged : lstat(path, &status) != 0 ? .written : overwrites ? .replaced : .differs
            if result != .differs { defined[path] = file.definitions }
            outcomes.append(Outcome(path: path, result: result, note: file.note))
        }
        return outcomes
    }

    private func write(_ bytes: [UInt8], to path: String) throws(ControlError) -> Outcome.Result {
        var old = stat()
        let exists = lstat(path, &old) == 0
        guard overwrites || !exists else { return .differs }
        do {
            let parent = URL(fileURLWithPath: path).deletingLastPathComponent()
            try FileManager.default.createDirectory(at: parent, withIntermediateDirectories: true)
            let isFile = exists && old.st_mode & S_IFMT == S_IFREG
            let (mode, owner) = isFile ? (old.st_mode & 0o7777, WholeFile.Owner(of: old)) : (nil, nil)
            guard try WholeFile.write(bytes, to: path, mode: mode, owner: owner, replaces: exists) else {
                return .differs
            }
            return exists ? .replaced : .written
        } catch {
            let code =
                (error as? WholeFile.Failure)?.code
                ?? ((error as? CocoaError)?.underlying as? POSIXError)?.code.rawValue
            let reason = code.map { String(cString: strerror($0)) } ?? "\(error)"
            throw ControlError(
                .failed,
                "cannot write \(path): \(reason)\nNext: run it as a user who may write there, or name another folder")
        }
    }
}
