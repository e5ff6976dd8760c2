extension EventColumns {
    /// What a dead letter says of an event that a rule raised on: all of the event's columns, and `error`,
    /// `error_reason` and `rule_id`.
    ///
    /// - Returns: an object in the context's arena.
    package func errorRow(
        _ error: EvaluationError, ruleID: String, in context: EvaluationContext
    ) throws(EvaluationError) -> Value {
        var members: [Member] = []
        for column in present where column != .metadata {
            let value = try self.value(of: column, in: context)
            context.arena.admit(inputBytes: Int(value.count))
            members.append(Member(key: column.nameBytes, value: value))
        }
        members.append(Member(key: Value.string("error").bytes, value: try context.arena.string(error.name)))
        members.append(
            Member(key: Value.string("error_reason").bytes, value: try context.arena.string(error.explanation)))
        members.append(Member(key: Value.string("rule_id").bytes, value: try context.arena.string(ruleID)))
        return try context.arena.object(members)
    }
}
