import ConfigSchema
import RuleEngine

/// Finds a number as the default of `lag`. With it, `kwh - lag(kwh, 1, 0)` is a meter's whole reading whenever its key is new.
enum LagDefaultCheck {
    /// With this `ttl`, in milliseconds, a key is new only once.
    private static let permanent: Int64 = 3650 * 86_400_000

    static func problems(_ rule: RuleDefinition) -> [ConfigProblem] {
        guard let ttl = rule.state?.settings.analyticTTL, ttl < permanent, let sql = rule.node["sql"] else { return [] }
        return StatementOrigins(rule.compiled).lagDefaults.prefix(20).map { lag in
            let value = rule.compiled.text(lag.value).split(whereSeparator: \.isWhitespace).joined(separator: " ")
            return sql.warning(
                .lagDefault,
                "lag gives the default \(rule.compiled.text(lag.span)) for a key's first message, and again after "
                    + "state.ttl (\(RowGateSettings.text(ttl * 1_000_000))) without a message",
                hint: "write lag(\(value), \(lag.offset), \(value)) so that a difference starts at 0, "
                    + "and set state: {ttl: infinity} to bridge long gaps",
                at: lag.span)
        }
    }
}
