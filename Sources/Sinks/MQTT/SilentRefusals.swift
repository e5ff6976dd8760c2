import Dispatcher
import RowQueue

/// Before MQTT 5, a broker refuses a message by closing the connection, as it does for its own troubles. This tells the two
/// apart: a row is at fault if it has a likely cause, and has ended the connection three times alone. Pure.
struct SilentRefusals {
    private static let strikesToRefuse = 3
    /// Bytes that every broker is expected to take.
    private static let safeSize = 1024
    /// Between two confirmed rows, so that a broker that takes nothing causes few dead letters.
    private static let maxRefusals = 8

    /// Bytes of topic and payload.
    private var largestTaken = safeSize
    private var refusals = 0
    /// The rows that were alone in flight when a connection ended, and how often.
    private var strikes: [DeliveryID: Int] = [:]

    mutating func noteConfirmed(_ row: RowFrame) {
        largestTaken = max(largestTaken, row.target.count + row.body.count)
        refusals = 0
    }

    /// - Parameter rows: those without a result when the broker closed the connection.
    /// - Returns: a `permanent` error if one of them is to be searched for, or is found.
    mutating func error(closedAt rows: [RowFrame]) -> ServerError? {
        guard refusals < Self.maxRefusals, let cause = rows.compactMap(likelyCause).first else { return nil }
        if rows.count == 1 {
            if strikes.count >= 1024 { strikes = [:] }
            strikes[rows[0].id, default: 0] += 1
            guard strikes[rows[0].id] == Self.strikesToRefuse else { return nil }
            strikes[rows[0].id] = nil
            refusals += 1
        }
        return ServerError(
            verdict: .permanent(reason: "the broker closes the connection on \(cause)"), code: "MQTT connection closed",
            message: "With proto_ver v5, the broker can give its reason.")
    }

    private func likelyCause(_ row: RowFrame) -> String? {
        if case let size = row.target.count + row.body.count, size > largestTaken {
            return "a message of \(size) bytes"
        }
        // A receiver may refuse these. [MQTT3 §1.5.3]
        let isOdd = String(decoding: row.target, as: UTF8.self).unicodeScalars.contains {
            $0.properties.generalCategory == .control || $0.properties.isNoncharacterCodePoint
        }
        return isOdd ? "a topic with a control character" : nil
    }
}
