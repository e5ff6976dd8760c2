import Access
import JSONTree
import RuleEngine

extension AttributeFunctions {
    /// The functions that EMQX's attribute expressions share with its rule language. [EMQX variform]
    static let ruleEngine = AttributeFunctions(names: ruleFunctions) { name, count in
        let parameters = (0..<count).map { "payload.a\($0)" }.joined(separator: ", ")
        guard let statement = try? RuleStatement("SELECT \(name)(\(parameters)) AS v FROM \"#\"") else { return nil }
        return { values in
            let payload = JSONValue.object(Dictionary(uniqueKeysWithValues: values.enumerated().map { ("a\($0)", $1) }))
            // A failure, such as the third part of a name with two, leaves the attribute unset.
            let row = try? statement.rows(topic: "", payload: payload.text).first
            return row.flatMap { JSONValue($0.bytes)?["v"] }
        }
    }

    private static let ruleFunctions = [
        "ascii", "base64_decode", "base64_encode", "bin2hexstr", "concat", "find", "hash", "hexstr2bin",
        "join_to_string", "lower", "ltrim", "nth", "pad", "regex_extract", "regex_match", "regex_replace", "replace",
        "reverse", "rm_prefix", "rtrim", "split", "strlen", "substr", "tokens", "trim", "unescape", "upper",
    ]
}
