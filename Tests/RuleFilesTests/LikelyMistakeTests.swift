import ConfigSchema
import RuleFiles
import Testing

/// The warnings about rules that load, and cannot do what they say.
struct LikelyMistakeTests {
    private static let tables = """
        version: 1
        tables:
          limits: {key: id, rows: [{id: oven, top: "80", typed: 80, site: north}]}

        """

    private func found(_ code: String, _ sql: String, _ keys: String = "", version: Int = 1) -> [String] {
        let file = ruleFile("r", sql, keys).replacing("version: 1", with: "version: \(version)")
        return warnings(ProblemCode(code), file, Self.tables)
    }

    @Test(arguments: [
        ("SELECT payload AS t FROM 'p/+' WHERE is_num(t)", ""),
        ("SELECT trim(payload) AS t FROM 'p/+'", "sustained: {for: 1s, when: is_num(t)}"),
        ("SELECT payload AS t FROM 'p/+'", "actions: [{function: console, when: 't * 2 > 1'}]"),
        ("SELECT payload + 0.5 AS t FROM 'p/+'", ""),
        ("SELECT payload.t + lookup('limits', clientid, 'top') AS t FROM 'p/+'", ""),
        ("SELECT round(payload) AS t FROM 'p/+'", ""),
        ("SELECT max(payload) AS t FROM 'p/+' GROUP BY tumblingwindow(mi, 1)", ""),
        ("SELECT payload AS t, lag(t) OVER (WHEN qos = 1) AS p FROM 'p/+' WHERE t > p", ""),
        ("SELECT 1 AS n FROM 'p/+' WHERE payload > lookup('limits', clientid, 'top')", ""),
        ("SELECT lookup('limits', clientid) AS info FROM 'p/+' WHERE info.top <= payload", ""),
        ("SELECT 1 AS n FROM 'p/+' WHERE payload > '30'", ""),
        ("SELECT 1 AS n FROM 'p/+' WHERE payload IN (1, 2)", ""),
        ("SELECT CASE payload WHEN 1 THEN 'on' END AS s FROM 'p/+'", ""),
        ("SELECT payload AS t FROM 'p/+'", "on_change: {fields: [t], deadband: 1}"),
        ("SELECT payload FROM 'p/+'", "on_change: {fields: [payload], deadband: {payload: 2%}}"),
    ])
    func `text in the place of a number is reported in version 1 only`(sql: String, keys: String) {
        let reported = found("SQL225", sql, keys)
        #expect(reported.count == 1 && reported[0].contains("version: 2"), "\(reported)")
        #expect(found("SQL225", sql, keys.replacing("1s, when", with: "1s, condition"), version: 2) == [])
    }

    @Test(arguments: [
        ("SELECT float(payload) AS t FROM 'p/+' WHERE is_num(t)", "on_change: {fields: [t], deadband: 1}"),
        ("SELECT json_decode(payload) AS payload FROM 'p/+' WHERE is_num(payload)", ""),
        ("SELECT payload AS t FROM 'p/+' WHERE t > 30 AND t = 1", "on_change: [t]"),
        ("SELECT payload + ' C' AS a, topic(2) + 1 AS b, payload + topic AS c FROM 'p/+'", ""),
        ("SELECT 1 AS n FROM 'p/+' WHERE payload > lookup('limits', clientid, 'typed')", ""),
        ("SELECT 1 AS n FROM 'p/+' WHERE payload > lookup('limits', clientid, 'site')", ""),
        ("SELECT 1 AS n FROM 'p/+' WHERE payload.t > lookup('limits', clientid, 'top') AND payload > 'm'", ""),
        ("FOREACH payload AS e DO e * 2 AS n INCASE is_num(e) FROM 'p/+'", ""),
    ])
    func `text that is converted or meant as text is not reported`(sql: String, keys: String) {
        #expect(found("SQL225", sql, keys) == [])
    }

    @Test(
        arguments: [
            ("SELECT payload.s AS s FROM 'p/+' WHERE payload.s = 'open'", "[s]", true),
            ("SELECT payload AS p, p.s AS s FROM 'p/+' WHERE qos = 1 AND 'open' = s", "[s]", true),
            ("SELECT * FROM 'p/+' WHERE payload.s IN ('open')", "[payload.s]", true),
            ("SELECT topic(2) AS door, payload.open AS o FROM 'p/+' WHERE o", "[door, o]", true),
            (
                "FOREACH payload.doors AS d DO d.id AS id, d.s AS s INCASE d.s = 1 FROM 'p/+'",
                "{fields: [id, s], key: '${id}'}", true
            ),
            ("SELECT payload.s AS s FROM 'p/+' WHERE s IN ('open', 'ajar')", "[s]", false),
            ("SELECT payload.s AS s FROM 'p/+' WHERE s = 'open' OR qos = 1", "[s]", false),
            ("SELECT payload.s AS s, payload.v AS v FROM 'p/+' WHERE s = 'open'", "[s, v]", false),
        ], [1, 2])
    func `on_change is reported if WHERE fixes all that could change`(rule: (String, String, Bool), version: Int) {
        let reported = found("STATE004", rule.0, "on_change: \(rule.1)", version: version)
        #expect(reported.count == (rule.2 ? 1 : 0))
        #expect(reported.allSatisfy { $0.contains("condition: ") && $0.contains("version: 2") == (version == 1) })
    }

    @Test(arguments: [
        ("SELECT payload.t AS t FROM 'p/+' WHERE payload.msg_type = 'reading' AND t > 80", "", true),
        ("SELECT payload.t AS t FROM 'p/+' WHERE payload.msg_type = 'reading' AND t > 80", "when: is_num(t)", false),
        ("SELECT payload.t AS t FROM 'p/+' WHERE payload.mode = 'auto' AND t > 80", "", false),
        ("SELECT payload.type AS type FROM 'p/+' WHERE type = 'fault'", "", false),
        ("FOREACH payload.all AS m INCASE m.name = 'T' AND m.value > 80 FROM 'p/+'", "when: is_num(m.value)", true),
        ("FOREACH payload.all AS m INCASE m.n = 'T' AND m.v > 80 FROM 'p/+'", "", true),
        ("FOREACH payload.all AS m INCASE m.name = 'T' AND m.value > 80 FROM 'p/+'", "key: '${m.name}'", false),
        ("FOREACH payload.all AS m INCASE m.state = 'on' AND m.value > 80 FROM 'p/+'", "key: '${m.id}'", false),
        ("FOREACH payload.all AS m INCASE m.value > 80 FROM 'p/+'", "when: m.name = 'T'", false),
        ("SELECT topic(2) AS d FROM 'p/+/+' WHERE topic(3) = 'temp' AND payload > 80", "key: '${d}'", true),
        ("SELECT topic(3) AS d FROM 'p/+/+' WHERE topic(2) = 'north' AND payload > 80", "key: '${d}'", false),
        ("SELECT CASE WHEN payload.t > 80 THEN 'hot' ELSE 'ok' END AS l FROM 'p/+' WHERE l = 'hot'", "", true),
        ("SELECT CASE WHEN payload.t > 80 THEN 1 END AS l FROM 'p/+' WHERE l = 1", "when: is_num(payload.t)", false),
    ])
    func `sustained is reported if other messages cancel its timer`(sql: String, keys: String, isReported: Bool) {
        let reported = found("STATE005", sql, "sustained: {for: 1s, \(keys)}")
        #expect(reported.count == (isReported ? 1 : 0) && reported.allSatisfy { $0.contains("when") })
    }

    @Test(
        arguments: [
            ("SELECT topic(2) AS d, lag(payload.t) AS p FROM 'p/+'", "", "PARTITION BY d"),
            ("SELECT payload.deviceId AS d FROM 'gateway' WHERE had_changed(true, payload.t)", "", "PARTITION BY d"),
            ("SELECT clientid, lag(payload.t) AS p FROM 'p/#'", "", "PARTITION BY clientid"),
            ("SELECT nth(2, tokens(topic, '/')) AS d FROM 'p/+'", "silent: {for: 1m}", nil),
            ("SELECT topic(2) AS d FROM 'p/+', '$events/client_connected'", "silent: {for: 1m}", "${d}"),
            ("SELECT payload.device.id AS d FROM 'gateway' WHERE payload.t > 1", "sustained: {for: 1m}", "${d}"),
            ("SELECT topic(2) AS d, lag(payload.t) OVER (PARTITION BY d) AS p FROM 'p/+'", "", nil),
            ("SELECT topic(2) AS d, lag(payload.t) AS p FROM 'p/oven'", "", nil),
            ("SELECT topic(2) AS d, lag(d) AS p, acc_sum(payload.n) AS total FROM 'p/+'", "", nil),
            (
                "SELECT topic(2) AS d FROM 'p/+' WHERE payload.t > lag(payload.t)", "sustained: {for: 1m, key: '${d}'}",
                nil
            ),
            ("SELECT clientid, topic, payload.device_temp AS t FROM 'p/+' WHERE t > 1", "sustained: {for: 1m}", nil),
            ("FOREACH payload.d AS d DO d.id, d.t FROM 'batch/+'", "silent: {for: 1m}", "${d.id}"),
            ("FOREACH payload.d AS d DO d.id, d.t FROM 'batch/+'", "on_change: [d.t]", "${d.id}"),
            ("FOREACH payload.d AS d DO d.mac AS m FROM 'batch/+'", "suppress: {for: 1m}", "${m}"),
            ("FOREACH payload.d AS d DO d.id FROM 'batch/+'", "throttle: {rate: 1/s, key: '${d.id}'}", nil),
            ("FOREACH payload.d AS d DO d.name, d.t INCASE d.name = 'T' FROM 'p/+'", "on_change: [d.t]", nil),
            ("SELECT payload.id, payload.t AS t FROM 'p/+'", "on_change: [t]", nil),
        ] as [(String, String, String?)])
    func `state without the selected device is reported`(sql: String, keys: String, remedy: String?) {
        let reported = found("STATE006", sql, keys)
        #expect(remedy.map { reported.count == 1 && reported[0].contains($0) } ?? reported.isEmpty, "\(reported)")
    }

    @Test func `the key for an element has the name that version 2 gives its field`() {
        let reported = found("STATE006", "FOREACH payload.d AS d DO d.id, d.t FROM 'b/+'", "on_change: [t]", version: 2)
        #expect(reported.count == 1 && reported[0].contains("${id}"), "\(reported)")
    }

    @Test(arguments: [("payload.t > 80 AND qos = 1", 1), ("qos = 1", 0), ("t > 0", 0)])
    func `an alert's condition is reported if WHERE repeats it`(selection: String, count: Int) {
        let sql = "SELECT payload.t FROM 'p/+' WHERE \(selection)"
        #expect(found("STATE004", sql, "sustained: {condition: t > 80}", version: 2).count == count)
    }

    @Test func `aliases that double their size take no exponential time`() {
        let fields = (1...60).map { "a\($0 - 1) + a\($0 - 1) AS a\($0)" }.joined(separator: ", ")
        let sql = "SELECT payload.t AS a0, \(fields) FROM 'p/+' WHERE a60 = 1"
        #expect(found("STATE004", sql, "on_change: [a60]").count == 1)
    }
}
