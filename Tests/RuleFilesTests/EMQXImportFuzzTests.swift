import ConfigSchema
import EMQXImport
import EMQXSyntax
import Glibc
import Testing

/// Damaged HOCON, JSON and access lists: each is imported, or refused with a place. A short form by default;
/// `FUZZ_SECONDS` (`make fuzz`) asks for more rounds, and `FUZZ_SEED` repeats a run.
struct `Fuzz of the EMQX importer` {
    private let rounds = getenv("FUZZ_SECONDS") == nil ? 500 : 5_000
    private let seed = getenv("FUZZ_SEED").flatMap { UInt64(String(cString: $0)) } ?? UInt64.random(in: .min ... .max)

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
            let input = InputFile(path: "emqx.conf", bytes: damaged(&random))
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

    private func damaged(_ random: inout SplitMix) -> [UInt8] {
        var bytes = Self.samples.randomElement(using: &random) ?? []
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

    private struct SplitMix: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            state &+= 0x9E37_79B9_7F4A_7C15
            let mixed = (state ^ state >> 30) &* 0xBF58_476D_1CE4_E5B9
            return (mixed ^ mixed >> 27) &* 0x94D0_49BB_1331_11EB
        }
    }
}
