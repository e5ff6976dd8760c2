import Buffers
import Dispatcher

/// InfluxDB's refusal of some lines of a request. It may have stored the others. Pure.
struct WriteRefusal {
    private enum Cause {
        case typeConflict(field: [UInt8], measurement: [UInt8], type: String, storedType: String)
        case tagLimit(measurement: [UInt8], key: [UInt8], value: [UInt8])
        case seriesLimit
        case unparsable
        case tooOld
        case numberedLines
        case other
    }

    private static let fieldTypes = ["float", "integer", "unsigned", "boolean", "string"]

    private let status: Int
    private let message: InfluxDBMessage
    private let cause: Cause
    private let fieldKeys: Set<[UInt8]>

    /// - Parameter fieldKeys: those that the reason may name.
    init(status: Int, _ message: InfluxDBMessage, fieldKeys: Set<[UInt8]>) {
        self.status = status
        self.message = message
        self.fieldKeys = fieldKeys
        cause = message.lineNumbers.isEmpty ? Self.cause(message) ?? .other : .numberedLines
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
            verdict: .permanent(reason: "HTTP status \(status): \(reason)"), code: code, message: message.description,
            culprit: culprit)
    }

    private var summary: (code: String, reason: String) {
        switch cause {
        case .typeConflict(let field, _, let type, let storedType):
            let name = fieldKeys.contains(field) ? "the field \"\(String(decoding: field, as: UTF8.self))\"" : "a field"
            return ("field_type_conflict", "\(name) has the type \(storedType) in InfluxDB, and \(type) in the point")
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
            return ("HTTP \(status)", "the server refuses the point; `sinks deliveries` has its answer")
        }
    }

    /// The rows that the answer points to. It does not show that the others were stored.
    /// - Parameter bodies: of the request's rows.
    /// - Returns: positions in `bodies`; none if halving the request finds the rows sooner.
    func rows(among bodies: [Bytes]) -> Set<Int> {
        let points = bodies.enumerated().flatMap { row, body in WrittenPoint.all(in: body).map { (row: row, point: $0) }
        }
        let dropped = message.dropped ?? 0
        if bodies.count == 1 || dropped >= points.count { return Set(bodies.indices) }
        func rows(where isNamed: (WrittenPoint) -> Bool) -> [Int] { points.filter { isNamed($0.point) }.map(\.row) }
        func equal(_ name: Bytes, _ stored: [UInt8]) -> Bool {
            name.contains(UInt8(ascii: "\\"))
                ? LineProtocol.unescaped(name: name) == stored : name.elementsEqual(stored)
        }
        let named: [Int]
        switch cause {
        case .seriesLimit, .other: return []
        case .numberedLines:
            guard !bodies.contains(where: WrittenPoint.hasLineBreak) else { return [] }
            return Set(points.indices.filter { message.lineNumbers.contains($0 + 1) }.map { points[$0].row })
        case .unparsable:
            let quoted = unparsableLines
            return Set(rows { quoted.contains(Array($0.line)) })
        case .tooOld:
            guard dropped > 0 else { return [] }
            let limit = points.map(\.point.time).sorted()[dropped - 1]
            named = rows { $0.time <= limit }
        case .typeConflict(let field, let measurement, let type, _):
            named = rows { point in
                equal(point.measurement, measurement)
                    && point.fields.contains { equal($0.key, field) && WrittenPoint.type(ofField: $0.value) == type }
            }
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
