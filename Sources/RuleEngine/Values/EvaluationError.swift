import Buffers

/// Why the evaluation of a rule for one event ended without a row. Counted as `failed.exception`, logged with the
/// rule's id, and never more than the end of this rule for this event.
package enum EvaluationError: Error, Equatable {
    /// The payload is not JSON and a path into it was read. The offset is in bytes.
    case decodeJSON(offset: Int)
    /// A payload is malformed in its declared format, or breaks its schema.
    indirect case decodePayload(PayloadFault)
    /// A value does not fit the format or schema that it is to be encoded in.
    indirect case encodePayload(PayloadFault)
    /// A function or operator was given what it does not take; the text names it and says what it takes.
    case badArgument(function: String, reason: String)
    /// Division by zero, overflow of a float, a result outside the domain.
    case arithmetic(String)
    /// A name that is no function, or no function of that many arguments.
    case unknownFunction(String, arity: Int)
    /// A condition that is neither true nor false where the language demands one of them.
    case badCondition(String)
    /// The bounds of one evaluation.
    case memoryLimit
    /// The rows of a FOREACH without DO repeat too much of their event.
    case repeatLimit
    case stepLimit
    case rowLimit
    case depthLimit
    case timeLimit
    case regexLimit
    /// `kv_store_put` or `proc_dict_put` found no room; the text says which bound it hit.
    case storeFull(String)
    /// A rule's state has not taken an input, or has made no row of it.
    case rejected(name: String, reason: String)

    /// The class that `expect: {error: …}` in a rule's test names, and the metric's reason label.
    package var name: String {
        switch self {
        case .decodeJSON: "decode_json"
        case .decodePayload: "decode_payload"
        case .encodePayload: "encode_payload"
        case .badArgument: "bad_argument"
        case .arithmetic: "arithmetic"
        case .unknownFunction: "unknown_function"
        case .badCondition: "bad_condition"
        case .memoryLimit, .repeatLimit: "memory_limit"
        case .stepLimit: "step_limit"
        case .rowLimit: "row_limit"
        case .depthLimit: "depth_limit"
        case .timeLimit: "time_limit"
        case .regexLimit: "regex_limit"
        case .storeFull: "store_full"
        case .rejected(let name, _): name
        }
    }

    package var isMalformedPayload: Bool {
        switch self {
        case .decodeJSON, .decodePayload: true
        default: false
        }
    }

    /// Whether it is one of the bounds of an evaluation, which fail the event wherever they are hit.
    package var isBound: Bool {
        switch self {
        case .memoryLimit, .repeatLimit, .stepLimit, .rowLimit, .depthLimit, .timeLimit, .regexLimit: true
        default: false
        }
    }

    /// What went wrong, in one sentence without a full stop.
    package var explanation: String {
        switch self {
        case .decodeJSON(let offset): "the payload is not JSON, at byte \(offset)"
        case .decodePayload(let fault): "the payload is invalid: \(fault)"
        case .encodePayload(let fault): "the value cannot be encoded: \(fault)"
        case .badArgument(let function, let reason): function.isEmpty ? reason : "\(function): \(reason)"
        case .arithmetic(let reason): reason
        case .unknownFunction(let name, let arity): "there is no function \(name) with \(arity.counting("argument"))"
        case .badCondition(let reason): reason
        case .memoryLimit:
            "the evaluation exceeds the limit of 8 MiB of text or 64 MiB in total per MiB of the message, or 255 MiB for a row"
        case .repeatLimit:
            "each row of FOREACH repeats the payload, more than 64 MiB in all; select the fields with DO, or use templates without the payload"
        case .stepLimit: "the evaluation exceeds the limit of \(EvaluationLimits.steps) steps per MiB of the message"
        case .rowLimit: "the evaluation exceeds the limit of \(EvaluationLimits.rows) rows per MiB of the message"
        case .depthLimit: "values are nested deeper than the limit of 128 levels"
        case .timeLimit: "the evaluation exceeds the limit of 50 ms of CPU time per MiB of the message"
        case .storeFull(let bound): "the table of kv_store_put or proc_dict_put is full: \(bound)"
        case .rejected(_, let reason): reason
        case .regexLimit: "matching the regular expression exceeds the step limit"
        }
    }
}
