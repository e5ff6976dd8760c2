import RuleFiles
import Testing

/// Alerts and filters with the shortest configuration.
struct DefaultKeyTests {
    @Test func `the devices of a gateway do not hide each other`() {
        let text = """
            version: 2
            rules:
              hot:
                sql: SELECT topic FROM "plant/+"
                sustained: {condition: payload.temp > 80, for: 30s, resolve: true}
                suppress: {for: 1h}
                tests:
                  - inputs:
                      - {at: 0s, clientid: gw, topic: plant/oven, payload: {temp: 95}}
                      - {at: 5s, clientid: gw, topic: plant/kiln, payload: {temp: 95}}
                      - {at: 10s, clientid: gw, topic: plant/fridge, payload: {temp: 4}}
                      - {at: 40s, clientid: gw, topic: plant/oven, payload: {temp: 20}}
                      - {at: 41s, clientid: gw, topic: plant/kiln, payload: {temp: 95}}
                      - {at: 42s, clientid: gw, topic: plant/fridge, payload: {temp: 95}}
                      - {at: 80s, clientid: gw, topic: plant/kiln, payload: {temp: 20}}
                    expect:
                      output:
                        - {topic: plant/oven, alert: firing, since: 1767225600000}
                        - {topic: plant/kiln, alert: firing, since: 1767225605000}
                        - {topic: plant/oven, alert: resolved, since: 1767225600000}
                        - {topic: plant/fridge, alert: firing, since: 1767225642000}
                        - {topic: plant/kiln, alert: resolved, since: 1767225605000}
              jump:
                sql: SELECT payload.temp - lag(payload.temp) AS rise FROM "plant/+"
                sustained: {condition: rise > 10}
                tests:
                  - inputs:
                      - {clientid: gw, topic: plant/fridge, payload: {temp: 4}}
                      - {clientid: gw, topic: plant/oven, payload: {temp: 95}}
                      - {clientid: gw, topic: plant/fridge, payload: {temp: 20}}
                    expect: {passes: [false, false, true]}
              suppressed:
                sql: SELECT topic FROM "plant/+"
                suppress: {for: 1h}
                tests: &filtered
                  - inputs:
                      - {clientid: gw, topic: plant/oven}
                      - {clientid: gw, topic: plant/fridge}
                      - {clientid: spare, topic: plant/oven}
                    expect: {passes: [true, true, false]}
              throttled: {sql: SELECT topic FROM "plant/+", throttle: {rate: 1/h}, tests: *filtered}
            """
        #expect(problems(load(text)) == [])
        #expect(failures(text) == [])
    }

    @Test func `clients on one topic are apart, and the topics and events of one device are together`() {
        let text = """
            version: 2
            rules:
              shared:
                sql: SELECT clientid FROM "telemetry"
                silent: {for: 1m}
                tests:
                  - inputs:
                      - {at: 0s, clientid: dead, topic: telemetry}
                      - {at: 50s, clientid: alive, topic: telemetry}
                    until: 100s
                    expect: {output: {clientid: dead, alert: firing, since: 1767225600000}}
              both:
                sql: SELECT latest(payload.temp) AS temp, latest(payload.rh) AS rh FROM "plant/+/temp", "plant/+/rh"
                sustained: {condition: temp > 80 AND rh > 90}
                tests:
                  - inputs:
                      - {clientid: gw, topic: plant/oven/temp, payload: {temp: 95}}
                      - {clientid: gw, topic: plant/fridge/rh, payload: {rh: 95}}
                      - {clientid: gw, topic: plant/oven/rh, payload: {rh: 95}}
                    expect: {passes: [false, false, true]}
              offline:
                sql: SELECT clientid FROM "plant/+", "$events/client_disconnected"
                sustained: {condition: event = 'client.disconnected', resolve: true}
                tests:
                  - inputs: [{event: client_disconnected, clientid: c}, {clientid: c, topic: plant/oven}]
                    expect: {passes: [true, true]}
            """
        #expect(problems(load(text)) == [])
        #expect(failures(text) == [])
    }

    @Test(arguments: [
        ("plant/oven", "false, true"), ("plant/oven/temp", "false, true"), ("gw", "false, false"),
        (#"'["gw","plant/fridge"]'"#, "true, false"),
    ])
    func `a default key is forgotten by its pair, its topic or its client`(key: String, resolved: String) {
        let text = """
            version: 2
            rules:
              r:
                sql: SELECT topic FROM "plant/+/temp"
                silent: {for: 1m, resolve: true}
                tests:
                  - inputs:
                      - {at: 0s, clientid: gw, topic: plant/oven/temp}
                      - {at: 0s, clientid: gw, topic: plant/fridge/temp}
                      - {at: 2m, forget: \(key)}
                      - {at: 3m, clientid: gw, topic: plant/oven/temp}
                      - {at: 3m, clientid: gw, topic: plant/fridge/temp}
                    expect: {passes: [false, false, \(resolved)]}
            """
        #expect(failures(text) == [])
    }

    @Test(arguments: [("", true), (", state: {ttl: 7d}", false)])
    func `alerts and values outlast a restart, and expire only after a written ttl`(state: String, stays: Bool) {
        let inputs = "inputs: [{topic: t}, {at: 1h, restart: true}, {at: 400d, topic: t}]"
        let text = """
            version: 2
            rules:
              a: {sql: SELECT topic FROM t, silent: {for: 1m, resolve: true}\(state),
                  tests: [{\(inputs), expect: {passes: [false, \(stays)]}}]}
              b: {sql: SELECT topic FROM t, on_change: [topic]\(state),
                  tests: [{\(inputs), expect: {passes: [true, \(!stays)]}}]}
            """
        #expect(failures(text) == [])
    }
}
