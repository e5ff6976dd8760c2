package import Broker

/// Answers for load balancers and supervisors. They are served where `health.listen` says.
///
/// | path | |
/// | --- | --- |
/// | `/healthz` | 200 while the process answers |
/// | `/readyz` | 503 with the reasons when clients should go elsewhere |
/// | `/availability`, `/api/v5/load_rebalance/availability_check` | the same; the second is EMQX's |
/// | `/status` | as EMQX says it |
package struct HealthPages: TextPages {
    private let node: BrokerNode
    private let rules: RuleManager
    private let evacuation: Evacuation

    package init(_ node: BrokerNode, _ rules: RuleManager, _ evacuation: Evacuation) {
        self.node = node
        self.rules = rules
        self.evacuation = evacuation
    }

    package var paths: [String] { ["/healthz", "/readyz", "/status"] }

    package func answer(_ path: String) -> TextAnswer? {
        switch path {
        case "/healthz", "/livez": return TextAnswer(text: "ok\n")
        case "/readyz", "/availability", "/api/v5/load_rebalance/availability_check":
            let readiness = Readiness(node, rules, evacuation)
            return readiness.isReady
                ? TextAnswer(text: "ready\n")
                : TextAnswer(
                    status: .serviceUnavailable, text: readiness.problems.map { "not ready: \($0)\n" }.joined())
        case "/status": return TextAnswer(text: "Node \(node.name) is started\nsluice is running\n")
        default: return nil
        }
    }
}
