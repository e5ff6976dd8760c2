import Buffers
import Dispatcher

/// InfluxDB's refusal of some lines of a request. It may have stored the others. Pure.
struct WriteRefusal {
    private enum Cause {
        case typeConflict(field: [UInt8], measurement: [UInt8], type: String, storedType: String)
        /// The same in version 3, which names no measurement and has no shards.
        case columnConflict(field: [UInt8], type: String, storedType: String)
        case tagLimit(measurement: [UInt8], key: [UInt8], value: [UInt8])
        case seriesLimit
        case unparsable
        case tooOld
        case numberedLines
        case other
    }

    private static let fieldTypes = ["float", "integer", "unsigned", "boolean", "string"]
    /// Each refused row gets the message, which may quote them all. The delivery log shows less than this.
    private static let maxMessageBytes = 4096

    private typealias Point = (row: Int, point: WrittenPoint)

    let message: InfluxDBMessage
    private let status: Int
    private let cause: Cause
    private let fieldKeys: Set<[UInt8]>

    /// - Parameter fieldKeys: those that the reason may name.
    init(status: Int, _ message: InfluxDBMessage, fieldKeys: Set<[UInt8]>) {
        self.status = status
        self.message = message
        self.fieldKeys = fieldKeys
        cause = Self.columnConflict(message) ?? (message.lines.isEmpty ? Self.cause(message) ?? .other : .numberedLines)
    }

    private static func columnConflict(_ message: InfluxDBMessage) -> Cause? {
        let marks = ("invalid column type for column '", "', expected iox::column_type::field::")
        // A device may have put the same words into a key.
        guard message.isOfVersion3, message.lines.count <= 1, message.text.ranges(of: "', expected ".utf8).count == 1,
            let parts = message.parts(between: marks.0, marks.1, ", got iox::column_type::field::")
        else { return nil }
        let types = [parts[1][...], message.text.split(separator: UInt8(ascii: ":")).last ?? []].map {
            String(decoding: $0, as: UTF8.self).replacing("uinteger", with: "unsigned")
        }
        return types.allSatisfy(fieldTypes.contains)
            ? .columnConflict(field: parts[0], type: types[1], storedType: types[0]) : nil
    }

    private static func cause(_ message: InfluxDBMessage) -> Cause? {
        let phrases = [
            "field type conflict", "max-values-per-tag", "max-series-per-database", "unable to parse '",
            "points beyond retention policy", "points outside retention policy",
        ]
        switch message.first(of: phrases) {
        case "field type conflict":
            let parts = message.parts(
                between: "input field \"", "\" on measurement \"", "\" is type ", ", already exists as type ",
                " dropped=")
            guard let parts, case let types = parts[2...].map({ String(decoding: $0, as: UTF8.self) }),
                types.allSatisfy(fieldTypes.contains)
            else { return nil }
            return .typeConflict(field: parts[0], measurement: parts[1], type: types[0], storedType: types[1])
        case "max-values-per-tag":
            return message.parts(between: "measurement=\"", "\" tag=\"", "\" value=\"", "\" dropped=").map {
                .tagLimit(measurement: $0[0], key: $0[1], value: $0[2])
            }
        case "max-series-per-database": return .seriesLimit
        case "unable to parse '": return .unparsable
        case nil: return nil
        // A write window also refuses points in the future.
        default: return message.parts(between: "Write Window") == nil ? .tooOld : nil
        }
    }

    var error: ServerError {
        let (code, reason) = summary
        let culprit: ServerError.Culprit =
            switch cause {
            case .tooOld: .row
            case .other: .unknown
            default: .likelyRow
            }
        return ServerError(
            verdict: .permanent(reason: "HTTP status \(status): \(reason)"), code: code,
            message: String(decoding: message.text.prefix(Self.maxMessageBytes), as: UTF8.self), culprit: culprit)
    }

    private var summary: (code: String, reason: String) {
        switch cause {
        case .typeConflict(let field, _, let type, let storedType):
            let shards = "; the first point of each shard, by default of each week, sets the type"
            return ("field_type_conflict", conflict(field, type, storedType) + shards)
        case .columnConflict(let field, let type, let storedType):
            return ("field_type_conflict", conflict(field, type, storedType))
        case .tagLimit:
            return ("tag_value_limit", "a tag has too many values; make it a field, or raise max-values-per-tag")
        case .seriesLimit: return ("series_limit", "the database has too many series; raise max-series-per-database")
        case .unparsable:
            return (
                "unparsable_line",
                "InfluxDB cannot parse the line; version 1 has no unsigned integers, and keys are limited to 64 KB"
            )
        case .tooOld:
            return (
                "beyond_retention", "the point is older than the retention period; check its timestamp and precision"
            )
        case .numberedLines, .other:
            return ("HTTP \(status)", "the server refuses the point; `actions deliveries` has its answer")
        }
    }

    private func conflict(_ field: [UInt8], _ type: String, _ storedType: String) -> String {
        let name = fieldKeys.contains(field) ? "the field \"\(String(decoding: field, as: UTF8.self))\"" : "a field"
        return "\(name) has the type \(storedType) in InfluxDB, and \(type) in the point"
    }

    /// The rows that the answer points to, with their errors. It does not show that the others were stored.
    /// - Parameter bodies: of the request's rows.
    /// - Returns: by position in `bodies`; none if halving the request finds the rows sooner.
    func rows(among bodies: [Bytes]) -> [Int: ServerError] {
        let points = bodies.enumerated().flatMap { row, body in WrittenPoint.all(in: body).map { Point(row, $0) } }
        guard message.namesAllLines, message.lines.allSatisfy({ $0.number > 0 && $0.number <= points.count }) else {
            let error = error
            let rows = message.namesAllLines && bodies.count > 1 ? [] : positions(among: bodies, points)
            return Dictionary(uniqueKeysWithValues: rows.map { ($0, error) })
        }
        var known: [[UInt8]: ServerError] = [:]
        let errors = message.lines.map { line in
            let error =
                known[line.cause] ?? WriteRefusal(status: status, InfluxDBMessage(line), fieldKeys: fieldKeys).error
            known[line.cause] = error
            return (points[line.number - 1].row, error)
        }
        return Dictionary(errors) { first, _ in first }
    }

    private func positions(among bodies: [Bytes], _ points: [Point]) -> Set<Int> {
        let dropped = message.dropped ?? 0
        if bodies.count == 1 || dropped >= points.count { return Set(bodies.indices) }
        func rows(where isNamed: (WrittenPoint) -> Bool) -> [Int] { points.filter { isNamed($0.point) }.map(\.row) }
        func equal(_ name: Bytes, _ stored: [UInt8]) -> Bool {
            name.contains(UInt8(ascii: "\\"))
                ? LineProtocol.unescaped(name: name) == stored : name.elementsEqual(stored)
        }
        func has(_ point: WrittenPoint, field: [UInt8], of type: String) -> Bool {
            point.fields.contains { equal($0.key, field) && WrittenPoint.type(ofField: $0.value) == type }
        }
        let numbered = message.lines.filter { $0.number > 0 && $0.number <= points.count }.map { points[$0.number - 1] }
        let named: [Int]
        switch cause {
        case .seriesLimit, .other: return []
        case .numberedLines:
            // Version 3 counts points. Other servers may count the line breaks in strings too.
            guard message.isOfVersion3 || !bodies.contains(where: WrittenPoint.hasLineBreak) else { return [] }
            return Set(numbered.map(\.row))
        case .columnConflict(let field, let type, _):
            let found = points.filter { has($0.point, field: field, of: type) }
            guard let measurement = (numbered.first ?? found.first)?.point.measurement else { return [] }
            let same = found.filter { $0.point.measurement.elementsEqual(measurement) }
            // In another measurement, the field may have another type.
            return numbered.isEmpty && same.count < found.count ? [] : Set((numbered + same).map(\.row))
        case .unparsable:
            let quoted = unparsableLines
            return Set(rows { quoted.contains(Array($0.line)) })
        case .tooOld:
            guard dropped > 0 else { return [] }
            let limit = points.map(\.point.time).sorted()[dropped - 1]
            named = rows { $0.time <= limit }
        case .typeConflict(let field, let measurement, let type, _):
            named = rows { equal($0.measurement, measurement) && has($0, field: field, of: type) }
        case .tagLimit(let measurement, let key, let value):
            named = rows { point in
                equal(point.measurement, measurement)
                    && point.tags.contains { equal($0.key, key) && equal($0.value, value) }
            }
        }
        // More points than were dropped include some of another shard, where the field may have another type.
        return named.count <= dropped && named.count * RefusalSearch.maxRounds >= dropped ? Set(named) : []
    }

    /// The message has `unable to parse 'LINE': cause` for each.
    private var unparsableLines: Set<[UInt8]> {
        Set(
            message.text.split(separator: "unable to parse '".utf8).compactMap { part in
                part.ranges(of: "': ".utf8).last.map { Array(part[..<$0.lowerBound]) }
            })
    }
}
