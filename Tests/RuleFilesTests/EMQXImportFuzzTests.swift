import ConfigSchema
import EMQXImport
import EMQXSyntax
import TestSupport
import Testing

/// Damaged HOCON, JSON, access lists, Compose files and tables: each is imported, or refused with a place. A short form by default;
/// `make fuzz` asks for more rounds, and `FUZZ_SEED` repeats a run.
struct `Fuzz of the EMQX importer` {
    private let rounds = TestSize.count(80, full: 2_000)
    private let seed = TestSize.seed

    init() { print("FUZZ_SEED=\(seed)") }

    private static let samples = [
        ##"""
        include required("other.conf")
        mqtt { max_inflight = ${mqtt.max_topic_alias}, max_topic_alias: 9, idle_timeout = ${?UNSET} } // comment
        listeners.tcp."a.b" { bind = 1883, access_rules = ["allow all"] [] } # comment
        authentication = [{mechanism = jwt, secret = "a\u00e4\ud83d\ude00\n"}]
        authentication.1.enable = false
        """##,
        ##"""
        bridges.webhook.h { url = "http://127.0.0.1:1/?token=a", body = """{"token": "${b}"}""" }
        rule_engine.rules.r { actions = ["webhook:h", {function = republish, args {topic = t}}]
          sql = """~
            SELECT * FROM "t"~""" }
        """##,
        #"{"data": [{"id": "r", "sql": "SELECT * FROM \"t\"", "actions": [], "enable": true, "name": null}]}"#,
        ##"""
        % comment
        {allow, {'or', [{user, {re, "^a\\d\x41"}}, {ipaddr, <<"10.0.0.0/8">>}]}, {publish, [{qos, 1}]}, [{eq, "#"}]}.
        {deny, all}.
        """##,
    ].map { Array($0.utf8) }

    @Test func `damaged input is imported or refused`() throws {
        var random = SplitMix(state: seed)
        let environment = Environment { $0 == "other.conf" ? Array("delayed.enable = false".utf8) : nil }
        var imported = 0
        for round in 0..<rounds {
            let input = InputFile(
                path: "emqx.conf", bytes: damaged(Self.samples.randomElement(using: &random) ?? [], &random))
            do {
                _ = try EMQXConversion([input], into: "/out", environment: environment)
                imported += 1
            } catch let failure as ImportFailure {
                // A failure in another file means that the importer's own output does not load.
                let problem = failure.problem
                #expect(problem.file == "emqx.conf", "FUZZ_SEED=\(seed), round \(round): \(problem.headline)")
            }
        }
        #expect(imported > rounds / 20 && imported < rounds, "FUZZ_SEED=\(seed): \(imported) of \(rounds) imported")
    }

    @Test func `damaged Compose and variable files are imported or refused`() throws {
        let samples = [
            "compose.yaml": """
            services:
              emqx:
                image: emqx:5
                extends: base
                environment: ["EMQX_MQTT__MAX_INFLIGHT=${N:-${M-9}}", 'EMQX_LISTENERS__TCP__A={bind = 1, mountpoint = "$${username}"}']
                volumes: ["data:/opt/emqx/data", {type: volume, source: a, target: /opt/../b}]
                configs: [{source: c, target: /opt/emqx/etc/emqx.conf}]
              base:
                build:
                  dockerfile_inline: |
                    ARG V=5.8
                    FROM emqx/emqx:$$V
                    ENV EMQX_MQTT__IDLE_TIMEOUT=2000 \\
                        EMQX_LIMITER__BYTES_RATE="1MB/s"
                    COPY acl.conf etc/
            configs: {c: {content: "delayed.enable = false"}}
            """,
            ".env":
                "A='x\\'y'\nexport EMQX_RETAINER__ENABLE=\"${A:+false}\" # c\nEMQX_AUTHENTICATION__1__MECHANISM=jwt\n",
        ]
        var random = SplitMix(state: seed)
        for (name, text) in samples.sorted(by: <) {
            var imported = 0
            for round in 0..<rounds / 2 {
                do {
                    _ = try EMQXConversion(
                        [InputFile(path: name, bytes: damaged(Array(text.utf8), &random))], into: "/out",
                        environment: Environment())
                    imported += 1
                } catch let failure as ImportFailure {
                    #expect(
                        failure.problem.file != "sluice.yaml",
                        "FUZZ_SEED=\(seed), \(name) \(round): \(failure.problem.headline)")
                }
            }
            #expect(imported > rounds / 40, "FUZZ_SEED=\(seed): \(imported) of \(name) imported")
        }
    }

    @Test func `a damaged table is read or refused`() throws {
        // An atom, a binary, numbers, a string, a map and a list in a tuple.
        let term: [UInt8] = [
            131, 104, 7, 119, 1, 97, 109, 0, 0, 0, 2, 104, 105, 98, 255, 255, 255, 254, 110, 2, 0, 1, 2, 107, 0, 1, 65,
            116, 0, 0, 0, 1,
            97, 1, 106, 108, 0, 0, 0, 1, 100, 0, 1, 98, 106,
        ]
        let row = [0, 0, 0, UInt8(term.count)] + "bWLA".utf8 + term
        let table = [1, 2, 3, 4, 99, 88, 77, 11] + row + row
        let expected = ErlangTerm.tuple([
            .atom("a"), .string("hi"), .atom("-2"), .atom("513"), .string("A"),
            .list([.tuple([.atom("1"), .list([])])]), .list([.atom("b")]),
        ])
        #expect(try terms(of: table) == [expected, expected])
        var random = SplitMix(state: seed)
        var refused = 0
        for _ in 0..<rounds * 40 {
            do { _ = try terms(of: damaged(table, &random)) } catch is ImportFailure { refused += 1 }
        }
        #expect(refused > rounds, "FUZZ_SEED=\(seed)")
    }

    private static let oversized: [[UInt8]] = [
        [131, 108, 255, 255, 255, 255, 106], [131, 109, 255, 255, 255, 255], [131, 116, 255, 255, 255, 255],
        [131] + Array(repeating: [104, 1], count: 100).flatMap { $0 } + [106],
    ]

    @Test(arguments: oversized)
    func `a row cannot claim more than the table holds, or nest without end`(term: [UInt8]) {
        let table = [1, 2, 3, 4, 99, 88, 77, 11, 0, 0, 0, UInt8(term.count)] + "bWLA".utf8 + term
        #expect(throws: ImportFailure.self) { try terms(of: table) }
    }

    private func terms(of table: [UInt8]) throws -> [ErlangTerm] {
        var log = try DiskLog(InputFile(path: "table", bytes: table))
        var terms: [ErlangTerm] = []
        while let term = try log.next() { terms.append(term) }
        return terms
    }

    private func damaged(_ sample: [UInt8], _ random: inout SplitMix) -> [UInt8] {
        var bytes = sample
        for _ in 0..<Int.random(in: 0...4, using: &random) {
            guard let place = bytes.indices.randomElement(using: &random) else { break }
            let end = min(bytes.count, place + Int.random(in: 1...12, using: &random))
            switch Int.random(in: 0..<4, using: &random) {
            case 0: bytes[place] = UInt8.random(in: .min ... .max, using: &random)
            case 1: bytes.removeSubrange(place..<end)
            case 2: bytes.insert(contentsOf: bytes[place..<end], at: Int.random(in: 0...bytes.count, using: &random))
            default: bytes.insert("{}[]\"\\$.,:=~#%\n".utf8.randomElement(using: &random) ?? 0, at: place)
            }
        }
        return bytes
    }
}
