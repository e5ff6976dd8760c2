import Buffers
import Cryptography
import EMQXSyntax
import Membership
import Mesh

/// Converts `node` and `cluster`. Only static discovery carries over.
struct ClusterConverter {
    private let context: ImportContext
    /// Empty for a standalone node.
    private let seeds: [String]

    /// The default of EMQX's packages and images, which everybody knows.
    private static let publicCookie = "emqxsecretcookie"

    init(_ context: ImportContext) {
        self.context = context
        let cluster = context.source["cluster"]
        // A variable's list is a text, since HOCON needs quotes around `@`.
        let names = (cluster?["static"]?["seeds"]?.elements ?? []).flatMap { seed in
            seed.text.split { $0.isWhitespace || ",[]\"'".contains($0) }.map(String.init)
        }
        seeds = cluster?["discovery_strategy"]?.text == "static" ? names : []
    }

    func convert() -> Setting {
        let written = context.source.at("node.name")?.unlessBlank
        let (name, unknownHost) = context.input.nodeName.name(
            written: written?.text, prefix: context.source["name"]?.unlessBlank?.text)
        if name != written?.text { context.source.merge(.nested(["node", "name"], .text(name))) }
        if let unknownHost {
            let note =
                "EMQX's name ends in \(unknownHost), which the input does not show, so the $SYS topics have \(name). "
            context.report.add(
                "node.name", .changed, note + "If subscribers use another name, set node.name.", at: written?.place)
        }
        let cluster = seeds.isEmpty ? reportStandalone() : staticCluster(nodeName: name)
        if cluster != nil {
            context.source.merge(.nested(["node", "role"], context.source["node"]?["role"] ?? .text("core")))
        }
        return .map(["node": node(isClustered: cluster != nil), "cluster": cluster])
    }

    private func node(isClustered: Bool) -> Setting? {
        SectionConverter(context).section("node", KeyPolicy(inert: ["*"])) { node, draft in
            if node.take("data_dir") != nil {
                draft.changes.append("Sluice stores its data in data/ beside sluice.yaml, not in EMQX's data_dir.")
            }
            if node.take("default_listener_address") != nil, let host = context.input.portHost {
                draft.changes.append("For default_listener_address, each bind without an address has \(host).")
            }
            if isClustered {
                if (try? MeshCookie(node["cookie"]?.text ?? "")) == nil {
                    node["cookie"] = .text(SecureRandom.bytes(count: 32).hexadecimal)
                    draft.changes.append(
                        "The cookie is missing or weak, so the import created one. All nodes need this one.")
                }
                return
            }
            if node["cookie"]?.text == Self.publicCookie || node["cookie"]?.text == Setting.mask {
                node["cookie"] = nil
                draft.changes.append("The cookie is EMQX's default or masked; Sluice generates one.")
            }
            if let role = node.take("role"), role.text != "core" {
                draft.omit("role", "Set it again when the node joins a cluster of Sluice cores.", at: role.place)
            }
        }.value
    }

    private func staticCluster(nodeName: String) -> Setting? {
        SectionConverter(context).section("cluster", KeyPolicy(inert: ["*"])) { cluster, draft in
            cluster["static"] = .map(["seeds": .list(seeds.map(Setting.text))])
            cluster["dns"] = nil
            for seed in seeds where ClusterAddress(seed) == nil {
                draft.blockers.append("The seed \(seed) is not a node's name; write name@host.")
            }
            if let links = cluster.take("links"), !links.isBlank {
                draft.omit("links", "Connect the clusters with an MQTT bridge.", at: links.place)
            }
            draft.changes.append(
                "It cannot join EMQX nodes, and accepts clients once all seeds run Sluice. "
                    + "Copy the output to each node, and set its node.name there.")
            if !seeds.contains(nodeName) {
                draft.changes.append("This node's name is not among the seeds. Check node.name before the start.")
            }
        }.value
    }

    private func reportStandalone() -> Setting? {
        guard let cluster = context.source.take("cluster"), !cluster.isBlank else { return nil }
        let discovers = !["manual", "singleton", "static"].contains(cluster["discovery_strategy"]?.text ?? "manual")
        context.report.add(
            "cluster", discovers || cluster["links"]?.isBlank == false ? .leftOut : .changed,
            "The node starts standalone: it cannot join EMQX nodes. To form a cluster, see docs/guide/cluster.md.",
            at: cluster.place)
        return nil
    }
}
