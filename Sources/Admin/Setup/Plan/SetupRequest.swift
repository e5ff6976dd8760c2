/// The options of `sluice init`, as the user has written them.
package struct SetupRequest {
    package static let defaultFolder = "sluice-setup"

    package var folder: String?
    /// An item of this and the next four may be a comma-separated list.
    package var names: [String] = []
    package var droppedNames: [String] = []
    package var cores: [String] = []
    package var replicants: [String] = []
    package var nginx: [String] = []
    package var certificateFile: String?
    package var keyFile: String?
    package var authorityFile: String?
    package var allowsPlainMQTT = false
    package var omitsService = false
    package var hasArchive = false
    /// The output of `sluice import emqx`.
    package var importedFolder: String?
    package var program: String?
    package var dataDirectory: String?
    package var bind: String?
    package var ports: [SetupPort: Int] = [:]

    package init() {}

    static func hosts(_ items: [String]) throws -> [SetupHost] {
        try items.flatMap(words).map { try SetupHost($0) }
    }

    static func words(_ item: String) -> [String] {
        let words = item.split { $0 == "," || $0 == " " }.map(String.init)
        return words.isEmpty ? [item] : words
    }

    /// - Throws: for an option that the action would ignore.
    func refuseOptions(of action: String, except allowed: Set<String>) throws {
        let given = [
            "--name": !names.isEmpty, "--core": !cores.isEmpty, "--replicant": !replicants.isEmpty,
            "--nginx": !nginx.isEmpty, "--cert": certificateFile != nil, "--key": keyFile != nil,
            "--ca": authorityFile != nil, "--plain-mqtt": allowsPlainMQTT, "--no-service": omitsService,
            "--program": program != nil, "--bind": bind != nil, "--drop-name": !droppedNames.isEmpty,
            "--archive": hasArchive, "--data-dir": dataDirectory != nil, "--import": importedFolder != nil,
        ]
        let options = given.filter(\.value).map(\.key) + ports.keys.map(\.option)
        guard let other = options.filter({ !allowed.contains($0) }).min() else { return }
        throw SetupError.usage(
            "\(other) does not apply here: sluice init \(action) takes \(allowed.sorted().joined(separator: ", ")) and --dir."
        )
    }
}

package enum SetupPort: String, CaseIterable, Sendable {
    case mqtts, wss, dashboard, mqtt
    /// The first of a node's own ports, which only other nodes and nginx use.
    case node

    var option: String { "--\(rawValue)-port" }

    package var standard: Int {
        switch self {
        case .mqtts: 8883
        case .wss: 8084
        case .dashboard: 18084
        case .mqtt: 1883
        case .node: 5370
        }
    }
}
