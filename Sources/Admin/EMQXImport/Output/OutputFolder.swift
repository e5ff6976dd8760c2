import Buffers
import ConfigSchema
import EMQXSyntax
import Glibc
import RuleFiles

package struct OutputFile: Sendable {
    /// Relative to the output folder.
    package let path: String
    package let bytes: [UInt8]
    /// Only its owner may read it.
    package let isSecret: Bool

    fileprivate var isSchema: Bool { path.hasPrefix("rules/schemas/") }
    fileprivate var hasRules: Bool { path.hasPrefix("rules/") && !isSchema || path == "secrets/seed-rules.yaml" }
}

/// The folder that an import writes to.
package struct OutputFolder {
    /// Absolute.
    package let path: String

    package init(_ given: String) throws {
        var base = ""
        if !given.hasPrefix("/") {
            guard let current = getcwd(nil, 0) else { throw Self.failure(given) }
            base = String(cString: current)
            free(current)
        }
        path = "/" + "\(base)/\(given)".split(separator: "/").filter { $0 != "." }.joined(separator: "/")
    }

    /// Writes nothing if a file exists and `overwrites` is false, or if other rule files there define the same objects.
    /// - Returns: those other rule files, which stay.
    package func write(_ files: [OutputFile], overwrites: Bool) throws -> [String] {
        var status = stat()
        if !overwrites, let existing = files.first(where: { lstat("\(path)/\($0.path)", &status) == 0 }) {
            throw Self.exists("\(path)/\(existing.path)")
        }
        let others = try otherRuleFiles(besides: files)
        var folder = ""
        for name in "\(path)/rules".split(separator: "/") {
            folder += "/\(name)"
            try Self.makeFolder(folder, mode: 0o777)
        }
        if files.contains(where: \.isSecret) { try Self.makeFolder("\(path)/secrets", mode: 0o700) }
        if files.contains(where: { $0.path.hasPrefix("certs/") }) { try Self.makeFolder("\(path)/certs", mode: 0o777) }
        if files.contains(where: \.isSchema) { try Self.makeFolder("\(path)/rules/schemas", mode: 0o777) }
        for file in files { try write(file, overwrites: overwrites) }
        return others
    }

    private func write(_ file: OutputFile, overwrites: Bool) throws {
        let target = "\(path)/\(file.path)"
        let isWritten: Bool
        do throws(WholeFile.Failure) {
            isWritten = try WholeFile.write(
                file.bytes, to: target, mode: file.isSecret ? 0o600 : nil, replaces: overwrites)
        } catch {
            throw Self.failure(target, code: error.code)
        }
        guard isWritten else { throw Self.exists(target) }
    }

    private func otherRuleFiles(besides files: [OutputFile]) throws -> [String] {
        let own = files.filter(\.hasRules).map {
            SourceFile(name: "\(path)/\($0.path)", bytes: $0.bytes)
        }
        let names = Set(own.map(\.name))
        let others = RuleFileFinder.sources(["\(path)/rules"], missingIsError: false).sources.filter {
            !names.contains($0.name) && !AttachedData.isPart($0)
        }
        let defined = others.isEmpty ? [] : RuleIndex.definitions(own)
        if let clash = others.first(where: { !RuleIndex.definitions([$0]).isDisjoint(with: defined) }) {
            throw ImportFailure(
                .unwritableOutput, "the file defines a rule, action or connector that the import defines too",
                hint: "remove it, or choose another folder with --out", file: clash.name)
        }
        return others.map(\.name)
    }

    private static func makeFolder(_ path: String, mode: mode_t) throws {
        guard access(path, F_OK) == 0 || mkdir(path, mode) == 0 else { throw failure(path) }
    }

    private static func exists(_ path: String) -> ImportFailure {
        ImportFailure(
            .unwritableOutput, "the file already exists",
            hint: "overwrite it with --force, or choose another folder with --out",
            file: path)
    }

    private static func failure(_ path: String, code: Int32 = errno) -> ImportFailure {
        ImportFailure(
            .unwritableOutput, "it cannot be written: \(String(cString: strerror(code)))",
            hint: "choose another folder with --out", file: path)
    }
}
