/// The part of an installation that a problem or a check of `sluice doctor` is about. The raw values are stable.
package enum Area: String, CaseIterable, Encodable, Sendable {
    case nodes, configuration, listeners, secrets, certificates, limits, ports, disk, clocks, links, versions
    case rules, actions, alarms, loss

    package var title: String {
        switch self {
        case .limits: "file limits"
        case .loss: "node loss"
        default: rawValue
        }
    }
}
