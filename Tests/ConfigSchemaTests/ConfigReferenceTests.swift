import AccessBackends
import Foundation
import NodeConfig
import Testing

@Suite struct `The page of the configuration` {
    private static let reference = ConfigReference(catalogue: .full)
    private let paths = Self.reference.sections.flatMap(\.rows).map(\.path)

    @Test func `the page is what the fields say`() throws {
        var folder = URL(fileURLWithPath: #filePath)
        for _ in 0..<3 { folder.deleteLastPathComponent() }
        let page = try String(contentsOf: folder.appendingPathComponent("docs/reference/config.md"), encoding: .utf8)
        #expect(page == ConfigPage.markdown(Self.reference), "run `make config-page`")
    }

    @Test(arguments: [
        "mqtt.max_packet_size", "listeners.tcp.<name>.bind",
        "listeners.wss.<name>.ssl_options.sni_hosts.<name>.certfile",
        "rewrite[].re", "authentication[].secret", "authentication[].password_hash_algorithm.iterations",
        "authentication[].iteration_count", "authorization.sources[].url", "authorization.cache.ttl", "durability",
        "auto_subscribe.topics[].qos",
    ])
    func `keys of every kind are there`(path: String) { #expect(paths.contains(path)) }

    @Test func `a key that all listeners have is listed once`() {
        let lines = ConfigPage.markdown(Self.reference).split(separator: "\n").filter {
            $0.contains("`max_connections`")
        }
        #expect(lines.count == 1)
        #expect(lines.allSatisfy { $0.hasPrefix("| `max_connections` | all |") })
    }

    @Test func `every key says what it is`() {
        for row in Self.reference.sections.flatMap(\.rows) where row.field.noEffect == nil {
            #expect(!row.field.doc.isEmpty, "\(row.path)")
        }
    }

    @Test func `no secret has a default to show`() {
        for row in Self.reference.sections.flatMap(\.rows) where row.field.isSecret {
            #expect(row.field.defaultText == nil, "\(row.path)")
        }
    }
}
