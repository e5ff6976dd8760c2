import Buffers
import HTTPClient
import RuleEngine

/// Evaluates `success_when` and `retry_when` for a response. Confined to the HTTP loop's thread.
final class ResponseConditions {
    enum Result {
        case met
        case notMet
        /// The condition has raised an error, or is false for a body that was cut off.
        case unknown(problem: String)
    }

    /// A response as conditions see it. Valid until the next ``read(_:status:)``.
    struct Reading {
        /// Nil if it is beyond the limits of memory or depth.
        let body: ResponseBody?
        fileprivate let row: Swift.Result<Value, EvaluationError>
        fileprivate let failure: String?
    }

    private let context = EvaluationContext(node: "")
    private let noEvent = DictionaryEvent([])

    func read(_ response: HTTPResponse, status: Int) -> Reading {
        let arena = context.arena
        arena.reset()
        context.nowNanoseconds = WallClock.microseconds * 1000
        func member(_ name: String, _ value: Value) throws(EvaluationError) -> Member {
            Member(key: try arena.string(name).bytes, value: value)
        }
        do throws(EvaluationError) {
            let headers = try response.headers.map { header throws(EvaluationError) in
                try member(header.name, arena.string(header.value))
            }
            let body = try ResponseBody(response.body, in: arena)
            let row = try arena.object([
                member("status", .integer(status)), member("headers", arena.object(headers)),
                member("body", body.value),
            ])
            return Reading(body: body, row: .success(row), failure: response.failure?.reason)
        } catch { return Reading(body: nil, row: .failure(error), failure: response.failure?.reason) }
    }

    /// - Parameter key: the condition's name.
    func evaluate(_ condition: RowCondition, _ key: String, for reading: Reading) -> Result {
        do throws(EvaluationError) {
            if try condition.holds(for: reading.row.get(), event: noEvent, in: context) { return .met }
            return reading.failure.map { .unknown(problem: "\(key) is not met (\($0))") } ?? .notMet
        } catch { return .unknown(problem: "\(key) failed: \(error.name)") }
    }
}
