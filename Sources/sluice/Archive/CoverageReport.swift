import Archive
import Control

/// Tells on standard error what the archives have not recorded, each gap once: as a sentence, or for `--json` as a line
/// `{"coverage":[…]}`.
struct CoverageReport {
    private struct Line: Encodable { let coverage: [CoverageGap] }

    private let zone: LocalZone
    private let isJSON: Bool
    private(set) var gaps: [CoverageGap] = []

    init(zone: LocalZone, isJSON: Bool) {
        self.zone = zone
        self.isJSON = isJSON
    }

    mutating func add(_ found: [CoverageGap]) {
        let new = found.filter { !gaps.contains(where: $0.isSame) }
        guard !new.isEmpty else { return }
        gaps += new
        if isJSON, let line = try? ControlJSON.encode(Line(coverage: new)) {
            Problems.print(line: String(decoding: line, as: UTF8.self))
        } else {
            for gap in new { Problems.print(line: gap.sentence(time: time).escaped) }
        }
    }

    func print(_ recordings: [ArchiveRecording]) {
        for recording in recordings where !isJSON { Problems.print(line: recording.sentence(time: time).escaped) }
    }

    private func time(_ milliseconds: Int64) -> String { zone.text(min(max(0, milliseconds), 253_402_300_799_000)) }
}
