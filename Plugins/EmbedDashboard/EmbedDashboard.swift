import Foundation
import PackagePlugin

/// Embeds the pages, scripts, styles and icons of the folder `Dashboard`. Hidden files and other types are left out.
@main
struct EmbedDashboard: BuildToolPlugin {
    private static let servedTypes: Set = ["html", "js", "css", "svg"]

    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        let folder = context.package.directoryURL.appending(path: "Dashboard")
        let paths = try FileManager.default.subpathsOfDirectory(atPath: folder.path).filter(Self.isServed).sorted()
        let script = context.package.directoryURL.appending(path: "Plugins/EmbedDashboard/embed.sh")
        let output = context.pluginWorkDirectoryURL.appending(path: "DashboardAsset+All.swift")
        return [
            .buildCommand(
                displayName: "Embedding the dashboard", executable: URL(filePath: "/bin/sh"),
                arguments: [script.path, output.path, folder.path] + paths,
                inputFiles: [script] + paths.map { folder.appending(path: $0) }, outputFiles: [output])
        ]
    }

    private static func isServed(_ path: String) -> Bool {
        servedTypes.contains(URL(filePath: path).pathExtension)
            && !path.split(separator: "/").contains { $0.hasPrefix(".") }
    }
}
