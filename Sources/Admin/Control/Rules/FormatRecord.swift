import FoundationEssentials
import Logging
import RowQueue
package import RuleEngine
import Storage
import Synchronization

/// A node's ``FormatHistory``, in a file of its data directory: a line with a checksum, and then JSON. Any thread.
final class FormatRecord: Sendable {
    private struct State {
        var history: FormatHistory
        /// As the file has them.
        var saved: [FormatHistory.Period]
        var warnings: [String] = []
    }

    private struct WrongChecksum: Error, CustomStringConvertible {
        var description: String { "the checksum is wrong" }
    }

    fileprivate static let fileName = "/payload-formats"

    private let path: String
    private let files: any FileOperations
    private let logger: Logger
    private let state: Mutex<State>

    init(dataDirectory: String, files: any FileOperations, logger: Logger) {
        path = dataDirectory + Self.fileName
        self.files = files
        self.logger = logger
        var periods: [FormatHistory.Period] = []
        do { periods = try files.readFile(path).map(Self.parse) ?? [] } catch {
            logger.warning(
                "Cannot read the history of payload formats. Archived rows are read in the active formats.",
                metadata: ["error": "\(error)"])
        }
        state = Mutex(State(history: FormatHistory(periods), saved: periods))
    }

    var history: FormatHistory { state.withLock { $0.history } }

    /// Those of the last installation.
    var warnings: [String] { state.withLock { $0.warnings } }

    /// Records that the catalog is active from then on, and logs its incompatible edits. Blocks on the file.
    func enter(_ catalog: PayloadCatalog, at now: Int64) {
        state.withLock { state in
            state.warnings = state.history.enter(catalog, at: now)
            for warning in state.warnings {
                logger.warning("A payload format has changed incompatibly.", metadata: ["payload.change": "\(warning)"])
            }
            let periods = state.history.periods
            guard periods != state.saved else { return }
            do {
                let json = Array(try JSONEncoder().encode(periods))
                try files.replaceFile(path, with: Self.checksum(json[...]) + [0x0A] + json)
                state.saved = periods
            } catch {
                logger.warning(
                    "Cannot write the history of payload formats. After a restart, archived rows may be misread.",
                    metadata: ["error": "\(error)"])
            }
        }
    }

    fileprivate static func parse(_ bytes: [UInt8]) throws -> [FormatHistory.Period] {
        // Codecs are built from the descriptors without a check.
        guard let end = bytes.firstIndex(of: 0x0A), checksum(bytes[(end + 1)...]).elementsEqual(bytes[..<end]) else {
            throw WrongChecksum()
        }
        return try JSONDecoder().decode([FormatHistory.Period].self, from: Data(bytes[(end + 1)...]))
    }

    private static func checksum(_ json: ArraySlice<UInt8>) -> [UInt8] {
        Array(String(json.withUnsafeBytes { stableHash($0) }, radix: 16).utf8)
    }
}

extension FormatHistory {
    /// The record of the data directory that contains the path; nil if there is none.
    package static func recorded(around path: String) throws -> FormatHistory? {
        var names = URL(fileURLWithPath: path).resolvingSymlinksInPath().path.split(separator: "/")
        while !names.isEmpty {
            let file = "/" + names.joined(separator: "/") + FormatRecord.fileName
            if FileManager.default.fileExists(atPath: file), let bytes = try SystemFiles().readFile(file) {
                return FormatHistory(try FormatRecord.parse(bytes))
            }
            names.removeLast()
        }
        return nil
    }
}
