import ConfigSchema
import EMQXSyntax

/// Finds the other services of a project that may change access control through EMQX's API.
struct APICallers {
    let project: ComposeProject
    /// The name of EMQX's service.
    let broker: String
    let environment: Environment

    private static let route = "/api/v5/auth"

    func report(to unread: UnreadParts) throws {
        let (included, unreadable) = try project.includedServices()
        let reason =
            "It may create authenticators or sources through EMQX's API. Add an `emqx ctl data export` as an input."
        for (entry, folder) in project.services.map({ ($0, project.folder) }) + included where entry.name != broker {
            guard mayCall(ComposeProject.Definition(service: entry.value, folder: folder)) else { continue }
            unread.add("services.\(entry.name)", reason, reach: .storedSettings, at: Place(entry.key))
        }
        for node in unreadable { unread.add("include", reason, reach: .storedSettings, at: Place(node)) }
    }

    private func mayCall(_ definition: ComposeProject.Definition) -> Bool {
        let service = definition.service
        if service.json.contains(Self.route) { return true }
        var files = ContainerFiles()
        let mounts = (service["volumes"]?.items ?? []).compactMap {
            project.mount($0, in: definition.folder, project.roughText)
        }
        for (source, target) in mounts { files.mount(source, at: target) }
        let command = ["entrypoint", "command"].compactMap { service[$0] }.flatMap { $0.items ?? [$0] }
        let scripts = command.compactMap(\.text).flatMap(ContainerImage.words).map(String.init).filter(files.isMounted)
        let read = files.environment(over: environment).readFile
        if (scripts + mounts.map(\.target)).contains(where: { read($0)?.contains(Self.route.utf8) == true }) {
            return true
        }
        let hasUnreadScript = scripts.contains { ($0.hasSuffix(".sh") || $0.hasSuffix(".py")) && read($0) == nil }
        return hasUnreadScript && (service["depends_on"] == nil || service.json.contains(broker))
    }
}
