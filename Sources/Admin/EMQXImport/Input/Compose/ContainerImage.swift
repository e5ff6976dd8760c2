import EMQXSyntax

/// What is known of the image that a service runs.
struct ContainerImage {
    var version: EMQXVersion?
    var variables: [Variable] = []
    var files: [ContainerFiles.Copy] = []
    /// Why it may have more settings than these.
    var unreadParts: [(reason: String, place: Place)] = []

    /// Where the official image's start scripts are, and what comes before them in its `PATH`.
    static let startScripts = [
        "/usr/bin/docker-entrypoint.sh", "/usr/local/bin/docker-entrypoint.sh", ContainerFiles.home + "/bin/emqx",
    ]

    private static let advice = "Copy /opt/emqx/etc from the container, and add its files as inputs."

    init(unreadBecause reason: String, at place: Place) { addUnread(reason, at: place) }

    /// - Parameter reference: `[registry/]repository[:tag][@digest]`.
    init(_ reference: String, at place: Place) throws {
        // A registry or mirror may come before the official names. A tag with `$` is a variable that is not set.
        let official =
            /(?:|(?:.*\/)?(?:emqx|library)\/)emqx(?:-enterprise|-ee)?(?::(latest[^@]*|[ve]?[0-9][^@]*|\$[^@]*))?(?:@.*)?/
        guard let match = reference.wholeMatch(of: official) else {
            addUnread("The image is not one of EMQX's own, so it may have other settings.", at: place)
            return
        }
        version = match.1.flatMap { EMQXVersion($0) }
        guard version?.isSupported != false else {
            throw ImportFailure(
                .malformedInput, "the image is older than EMQX 5",
                hint: "convert its settings to EMQX 5's, or write sluice.yaml yourself", at: place)
        }
    }

    mutating func addUnread(_ reason: String, at place: Place) {
        unreadParts.append(("\(reason) \(Self.advice)", place))
    }

    /// Whether an entrypoint or a command does nothing that the official image would not.
    static func onlyStartsEMQX(_ arguments: [String]) -> Bool {
        let usual: Set<Substring> = [
            "/usr/bin/docker-entrypoint.sh", "docker-entrypoint.sh", "/opt/emqx/bin/emqx", "./bin/emqx", "bin/emqx",
            "emqx", "foreground", "console", "exec", "sh", "/bin/sh", "bash", "/bin/bash", "-c",
        ]
        return arguments.flatMap(words).allSatisfy(usual.contains)
    }

    /// The words of a command in the shell's form or as a JSON list.
    static func words(of command: String) -> [Substring] {
        command.split { $0.isWhitespace || "[],\"'".contains($0) }
    }
}
