package import JSONTree

/// The one reader of access rules that arrive at a running node: in tokens, HTTP answers and API requests.
///
/// Programs generate these rules from data, so the shorthands of an access list do not apply. A rule must name its action
/// and its topics, allowing `all` allows the topic of that name, and only `all_topics: true` means every topic.
///
/// Rules are stored and replicated in the syntax of access lists, which every released node reads alike.
package struct SubmittedRule: Sendable {
    private static let allTopics = "all_topics"

    /// The rule in the syntax of access lists.
    package let stored: JSONValue

    package init(_ json: JSONValue) throws(AccessRuleError) {
        guard var members = json.members else { throw AccessRuleError("a rule must be an object") }
        guard members["action"] != nil else { throw AccessRuleError("\"action\" is missing") }
        let key = members["topics"] == nil ? "topic" : "topics"
        if let flag = members.removeValue(forKey: Self.allTopics) {
            guard flag == .boolean(true), members[key] == nil else {
                throw AccessRuleError("\"all_topics\" can only be true, and excludes \"topic\" and \"topics\"")
            }
        } else if members[key] == nil || members[key] == .array([]) {
            throw AccessRuleError("\"topic\" is missing; for every topic, write \"all_topics\": true")
        } else if members[key] == .string("all"), members["permission"] != .string("deny") {
            // Every element of a list is a topic filter. A denial keeps the wider meaning.
            members[key] = .array([.string("all")])
        }
        stored = .object(members)
    }

    /// A stored rule in the form that has the same meaning when it is submitted again.
    static func json(ofStored stored: JSONValue) -> JSONValue {
        var json = expandingOmissions(stored)
        guard json["permission"] != .string("deny") else { return json }
        if json["topic"] == .string("all") {
            json["topic"] = nil
            json[allTopics] = .boolean(true)
        } else if json["topic"] == .array([.string("all")]) {
            json["topic"] = .string("all")
        }
        return json
    }

    /// Spells out what a person may omit in an access list: the action, and the topics or `topics: all`.
    package static func expandingOmissions(_ rule: JSONValue) -> JSONValue {
        guard var members = rule.members else { return rule }
        if members["action"] == nil { members["action"] = .string("all") }
        if members["topic"] == nil, members[allTopics] == nil, members["topics"] ?? .string("all") == .string("all") {
            members["topics"] = nil
            members[allTopics] = .boolean(true)
        }
        return .object(members)
    }
}
