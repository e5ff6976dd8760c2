import Buffers
package import JSONTree
package import RuleEngine
import RuleFiles

/// Events as JSON, in the form that a trial's context and an inline test's input have.
package enum EventExample {
    /// The columns that have a value, without `event`.
    package static func columns(of event: EventName, nowNanoseconds: Int64) -> [String: JSONValue] {
        var columns = RuleTestInput.fixedColumns(of: event, nowNanoseconds).compactMapValues { json($0) }
        let samples: [String: JSONValue] = [
            "clientid": "c_emqx", "username": "u_emqx", "topic": "t/a", "qos": 1, "payload": #"{"msg":"hello"}"#,
        ]
        columns.merge(samples.filter { event.columns.contains($0.key) }) { $1 }
        columns["event"] = nil
        return columns
    }

    /// The `input` of an inline test: the columns that differ from those that a test has by default.
    static func testInput(_ input: TryRequest.Resolved, nowNanoseconds: Int64) -> JSONValue {
        let defaults = RuleTestInput.fixedColumns(of: input.event, nowNanoseconds)
        var columns = input.columns.filter { defaults[$0.key] != $0.value }.compactMapValues { json($0) }
        if case .string(let payload)? = input.columns["payload"] {
            columns["payload"] = written(payload, as: input.format)
        }
        columns["event"] = input.event == .messagePublish ? nil : .string(input.event.rawValue)
        return .object(columns)
    }

    private static func written(_ payload: [UInt8], as format: WrittenPayload?) -> JSONValue {
        let bytes: JSONValue = ["hex": .string(payload.hexadecimal)]
        guard let format else { return String(validating: payload, as: UTF8.self).map(JSONValue.string) ?? bytes }
        guard let value = try? format.value(of: payload), case .object = value else { return bytes }
        return json(value) ?? bytes
    }

    /// Nil for a value that is undefined or has no JSON form.
    static func json(_ value: StoredValue, keepsBytes: Bool = false) -> JSONValue? {
        guard value != .undefined else { return nil }
        let (arena, output) = (Arena(), OutputBuffer())
        return withExtendedLifetime(arena) {
            do throws(EvaluationError) {
                try JSON.append(value.value(in: arena), to: output, keepsBytes: keepsBytes)
            } catch { return nil }
            return JSONValue(Array(output.bytes))
        }
    }
}
