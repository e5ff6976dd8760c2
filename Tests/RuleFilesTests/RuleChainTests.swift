import ConfigSchema
import RuleFiles
import Testing

/// A file with one rule. `keys` are further entries of a flow mapping.
func ruleFile(_ id: String, _ sql: String, _ keys: String = "") -> String {
    "version: 1\nrules:\n  \(id): {sql: \"\(sql)\", \(keys)}\n"
}

/// The headlines with that code, of files that must be valid.
func warnings(_ code: ProblemCode, _ files: String...) -> [String] {
    let loaded = RuleFileLoader.load(sources(files), .init(environment: Environment(variables: [:])))
    #expect(loaded.isValid, "\(loaded.problems.map(\.headline))")
    return loaded.problems.filter { $0.code == code }.map(\.headline)
}

struct SharedKeyTests {
    private static let silent = ruleFile(
        "second", "SELECT clientid FROM 'clean/+'", "silent: {for: 1m, key: '${clientid}'}")

    private static func first(
        _ arguments: String = "topic: 'clean/${clientid}'", sql: String = "SELECT clientid FROM 'plant/+'"
    ) -> String {
        ruleFile("first", sql, "actions: [{republish: {payload: '${.}', \(arguments)}}]")
    }

    @Test(arguments: [
        ("SELECT topic FROM 'clean/+', '$events/client_connected'", "silent: {for: 1m}"),
        ("SELECT * FROM 'clean/+'", "silent: {for: 1m, key: '${clientid}'}"),
        ("SELECT upper(clientid) AS id FROM 'clean/+'", "silent: {for: 1m, key: 'device-${id}'}"),
        ("SELECT clientid() AS a.id FROM 'clean/+'", "throttle: {rate: 1/s, key: '${a.id}'}"),
        (
            "SELECT clientid, CASE WHEN payload.t > 1 THEN 'high' ELSE 'low' END AS level FROM 'clean/+'",
            "suppress: {for: 1m, key: '${clientid}/${level}'}"
        ),
        ("FOREACH payload.list AS e DO clientid, e FROM 'clean/+'", "on_change: {fields: [e], key: '${clientid}'}"),
        ("SELECT count(*) AS n FROM 'clean/+' GROUP BY clientid, tumblingwindow(mi, 1)", ""),
        ("SELECT clientid AS id, count(*) AS n FROM 'clean/+' GROUP BY id, username, tumblingwindow(mi, 1)", ""),
        ("SELECT lag(payload.t) OVER (PARTITION BY clientid) AS t FROM 'clean/+'", ""),
    ])
    func `a key that is only the first rule's id is reported`(sql: String, keys: String) {
        let found = warnings(.sharedKey, Self.first(), ruleFile("second", sql, keys))
        #expect(found.count == 1 && found[0].hasPrefix("r2.yaml:3:") && found[0].contains("client id \"first\""))
        #expect(warnings(.sharedKey, ruleFile("second", sql, keys)) == [])
        let named = Self.first("topic: 'clean/${clientid}', from: '${clientid}'")
        #expect(warnings(.sharedKey, named, ruleFile("second", sql, keys)) == [])
    }

    @Test(arguments: [("clientid, topic", true), ("*", true), ("topic", false)])
    func `from is advised only if the first rule selects the client id`(fields: String, isAdvised: Bool) {
        let first = Self.first("topic: 'clean/${topic}'", sql: "SELECT \(fields) FROM 'plant/+'")
        let second = ruleFile("second", "SELECT * FROM 'clean/#'", "silent: {for: 1m, key: '${clientid}'}")
        let hints = load(first, second).problems.filter { $0.code == .sharedKey }.map { $0.hint ?? "" }
        #expect(hints.map { $0.contains("add from") } == [isAdvised])
    }

    @Test(arguments: [
        ("SELECT topic FROM 'clean/+'", "silent: {for: 1m, key: '${topic}'}"),
        ("SELECT topic FROM 'clean/+'", "silent: {for: 1m, key: all}"),
        ("SELECT topic FROM 'clean/+'", "silent: {for: 1m}"),
        ("SELECT * FROM 'clean/+'", "silent: {for: 1m, key: '${clientid}'}, enable: false"),
        ("SELECT * FROM 'clean/oven'", "silent: {for: 1m, key: '${clientid}'}"),
        ("SELECT * FROM 'other/+'", "silent: {for: 1m, key: '${clientid}'}"),
        ("SELECT payload.clientid AS clientid FROM 'clean/+'", "silent: {for: 1m, key: '${clientid}'}"),
        ("SELECT * FROM 'clean/+'", "suppress: {for: 1m, key: '${clientid}/${topic}'}"),
        ("SELECT * FROM 'clean/+'", "suppress: {for: 1m}, on_change: [payload]"),
        ("SELECT payload.id AS clientid, count(*) AS n FROM 'clean/+' GROUP BY clientid, tumblingwindow(mi, 1)", ""),
        ("SELECT count(*) AS n FROM 'clean/+' GROUP BY clientid, payload.id, tumblingwindow(mi, 1)", ""),
        ("SELECT count(*) AS n FROM 'clean/+' GROUP BY tumblingwindow(mi, 1)", ""),
        ("SELECT lag(payload.t) OVER (PARTITION BY topic) AS t FROM 'clean/+'", ""),
    ])
    func `a correct second rule is not reported`(sql: String, keys: String) {
        #expect(warnings(.sharedKey, Self.first(), ruleFile("second", sql, keys)) == [])
    }

    @Test func `the first rule decides whether there are devices to tell apart`() {
        let total = "SELECT count(*) AS n FROM 'plant/+' GROUP BY tumblingwindow(mi, 1)"
        #expect(warnings(.sharedKey, Self.first("topic: clean/all", sql: total), Self.silent) == [])
        #expect(warnings(.sharedKey, Self.first("topic: clean/a, direct_dispatch: true"), Self.silent) == [])
        let oven = "topic: clean/oven, from: oven"
        #expect(warnings(.sharedKey, Self.first(oven, sql: "SELECT qos FROM 'plant/oven'"), Self.silent) == [])
        #expect(warnings(.sharedKey, Self.first(oven), Self.silent).count == 1)
    }

    @Test func `a constant topic does not tell devices apart`() {
        let second = ruleFile("second", "SELECT count(*) AS n FROM all GROUP BY clientid, topic, tumblingwindow(mi, 1)")
        let found = warnings(.sharedKey, Self.first("topic: all"), second)
        #expect(found.count == 1 && found[0].contains("write GROUP BY payload.clientid"))
        let silent = ruleFile("second", "SELECT topic FROM all", "silent: {for: 1m}")
        #expect(warnings(.sharedKey, Self.first("topic: all"), silent).count == 1)
    }

    @Test func `a shared id that is passed on stays shared`() {
        let middle = ruleFile(
            "middle", "SELECT * FROM 'raw/+'", "actions: [{republish: {topic: 'clean/${qos}', from: '${clientid}'}}]")
        #expect(warnings(.sharedKey, Self.silent, middle) == [])
        #expect(warnings(.sharedKey, Self.silent, middle, Self.first("topic: 'raw/${clientid}'")).count == 1)
    }

    @Test func `the messages of a source have no client id`() {
        let source = """
            connectors: {mqtt: {site: {server: "127.0.0.1:1883"}}}
            sources: {mqtt: {site: {connector: site, parameters: {topic: "plant/#"}}}}
            """
        func found(_ keys: String) -> [String] {
            warnings(.sharedKey, source, ruleFile("r", "SELECT * FROM '$bridges/mqtt:site'", keys))
        }
        let shared = found("silent: {for: 1m, key: '${clientid}'}")
        #expect(shared.first?.contains("the source mqtt:site have no client id") == true)
        #expect(found("silent: {for: 1m}") == [])
    }
}

struct ChainedWindowTests {
    private static func first(
        _ window: String = "tumblingwindow(mi, 1)", payload: String = "${.}", _ keys: String = ""
    ) -> String {
        ruleFile(
            "first", "SELECT count(*) AS n, window_start() AS start, window_end() AS ts FROM t GROUP BY \(window)",
            "actions: [{republish: {topic: short, payload: '\(payload)'}}], \(keys)")
    }

    private static func second(_ window: String, from topic: String = "short") -> String {
        ruleFile(
            "second", "SELECT sum(payload.n) AS n FROM \(topic) GROUP BY tumblingwindow(hh, 1)", "window: {\(window)}")
    }

    @Test(arguments: [
        ("", "by arrival time"), ("grace: 1m", "by arrival time"), ("time: timestamp, grace: 1m", "by arrival time"),
        ("time: payload.ts, grace: 1m", "is the window_end()"), ("time: int(payload.ts)", "is the window_end()"),
        ("time: payload.start", "a grace of 2s rejects it"), ("time: payload.ts - 1, grace: 1s", "rejects it as late"),
    ])
    func `a second window that misses the last row is reported`(window: String, cause: String) {
        let found = warnings(.chainedWindows, Self.first(), Self.second(window))
        #expect(found.count == 1 && found[0].contains(cause) && found[0].contains("grace: 20s"), "\(found)")
    }

    @Test(arguments: [
        "time: payload.start, grace: 20s", "time: payload.ts - 1, grace: 3s", "time: payload.start, revise: 1m",
    ])
    func `the safe form is not reported`(window: String) {
        #expect(warnings(.chainedWindows, Self.first(), Self.second(window)) == [])
    }

    @Test func `the time is followed through the payload's template`() {
        let first = Self.first(payload: #"{"n": ${n}, "ts": ${start}, "start": ${ts}}"#)
        #expect(warnings(.chainedWindows, first, Self.second("time: payload.ts, grace: 1m")) == [])
        #expect(warnings(.chainedWindows, first, Self.second("time: payload.start, grace: 1m")).count == 1)
    }

    @Test(arguments: [
        ("tumblingwindow(mi, 1)", "window: {grace: 30s}", 30), ("hoppingwindow(mi, 5, 1)", "", 242),
        ("tumblingwindow(mi, 7)", "", 362),
    ])
    func `the grace must exceed the delay of the last row`(window: String, keys: String, delay: Int) {
        let counts = [delay, delay + 1].map {
            warnings(.chainedWindows, Self.first(window, keys), Self.second("time: payload.start, grace: \($0)s")).count
        }
        #expect(counts == [1, 0])
    }

    @Test(arguments: [("dd, 1", "ww, 1", 0), ("dd, 1", "mo, 1", 0), ("mo, 1", "mo, 12", 0), ("ww, 1", "mo, 1", 1)])
    func `only a week reaches beyond a longer calendar window`(inner: String, outer: String, count: Int) {
        let second = ruleFile(
            "second", "SELECT count(*) AS n FROM short GROUP BY tumblingwindow(\(outer))",
            "window: {time: payload.start, grace: 1m}")
        #expect(warnings(.chainedWindows, Self.first("tumblingwindow(\(inner))"), second).count == count)
    }

    @Test(arguments: ["countwindow(5)", "slidingwindow(mi, 5)", "sessionwindow(mi, 60, 5)"])
    func `a window without fixed bounds is not reported`(window: String) {
        #expect(warnings(.chainedWindows, Self.first(window), Self.second("")) == [])
        let second = ruleFile("second", "SELECT count(*) AS n FROM short GROUP BY \(window)")
        #expect(warnings(.chainedWindows, Self.first(), second) == [])
    }

    @Test(arguments: ["enable: true", "on_change: [payload]"])
    func `a rule in between does not hide the chain`(key: String) {
        let middle = ruleFile("middle", "SELECT payload FROM short", "\(key), actions: [{republish: {topic: copy}}]")
        #expect(warnings(.chainedWindows, Self.first(), middle, Self.second("", from: "copy")).count == 1)
        #expect(warnings(.chainedWindows, middle, Self.second("", from: "copy")) == [])
    }
}
