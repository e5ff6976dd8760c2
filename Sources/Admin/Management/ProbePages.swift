import Control

/// What `health.listen` and `prometheus.listen` serve, without authentication.
struct ProbePages {
    enum Kind { case health, metrics }

    let plane: ControlPlane
    let kinds: Set<Kind>

    func admit(_ head: RequestHead) -> Admission {
        guard ["GET", "HEAD"].contains(head.method) else {
            return .reply(.text("only GET and HEAD are allowed\n", status: 405))
        }
        let path = "/" + head.path.joined(separator: "/")
        // Not on a worker, so that a slow scrape delays no probe.
        if kinds.contains(.health), let reply = health(path) { return .reply(reply) }
        if kinds.contains(.metrics), let page = PrometheusPage.allCases.first(where: { $0.path == path }) {
            return .accept(maxBodyBytes: 0) { [plane] _ in
                do { return try page.reply(plane, mode: head.query.last { $0.name == "mode" }?.value) } catch {
                    return APIError(error).reply
                }
            }
        }
        let paths =
            (kinds.contains(.health) ? ["/healthz", "/readyz", "/status"] : [])
            + (kinds.contains(.metrics) ? PrometheusPage.allCases.map(\.path) : [])
        return .reply(.text("the paths are \(paths.joined(separator: ", "))\n", status: 404))
    }

    private func health(_ path: String) -> HTTPReply? {
        switch path {
        case "/healthz", "/livez": .text("ok\n")
        case "/readyz", "/availability", "/api/v5/load_rebalance/availability_check": Self.readiness(plane)
        case "/status": Self.status(plane)
        default: nil
        }
    }

    static func readiness(_ plane: ControlPlane) -> HTTPReply {
        let problems = plane.readiness.problems
        return problems.isEmpty ? .text("ready\n") : .text(problems.map { "not ready: \($0)\n" }.joined(), status: 503)
    }

    static func status(_ plane: ControlPlane) -> HTTPReply {
        .text("Node \(plane.nodeName) is started\nsluice is running\n")
    }
}
