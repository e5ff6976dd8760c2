import ConfigSchema

/// The commands with which a newcomer tries a listener that has just started.
struct FirstCommands: CustomStringConvertible {
    private var options: [String]

    /// - Parameter address: with the port that the system chose.
    init(_ address: BindAddress, needsLogin: Bool) {
        if let path = address.path {
            let isPlain = path.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) }
            options = ["--unix", isPlain ? path : "'\(path.replacing("'", with: #"'\''"#))'"]
        } else {
            let isDefaultHost = address.isEverywhere || address.host == "127.0.0.1"
            options = (isDefaultHost ? [] : ["-h", address.host]) + ["-p", "\(address.port)"]
        }
        if needsLogin { options += ["-u", "USER", "-P", "PASSWORD"] }
    }

    var description: String {
        let options = options.joined(separator: " ")
        return
            "mosquitto_sub \(options) -t 'demo/#' -v     and     mosquitto_pub \(options) -t demo/hello -m hello"
    }
}
