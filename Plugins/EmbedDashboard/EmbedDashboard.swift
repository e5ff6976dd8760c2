import Foundation
import PackagePlugin

/// Embeds the pages, scripts, styles and icons of the folder `Dashboard`, and the manual. Hidden files and other types
/// are left out.
///
/// Only the command looks for cmark-gfm, so a package that does not build `DashboardAssets` does not need it.
@main
struct EmbedDashboard: BuildToolPlugin {
    private static let servedTypes: Set = ["html", "js", "css", "svg"]

    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        let root = context.package.directoryURL
        let folder = root.appending(path: "Dashboard")
        let paths = try Self.files(in: folder, types: Self.servedTypes)
        var pages = ["README.md", "README.zh-CN.md"]
        for part in ["docs/guide", "docs/reference"] {
            pages += try Self.files(in: root.appending(path: part), types: ["md"]).map { "\(part)/\($0)" }
        }
        let script = root.appending(path: "Plugins/EmbedDashboard/embed.sh")
        let converter = root.appending(path: "Plugins/EmbedDashboard/manual.pl")
        let output = context.pluginWorkDirectoryURL.appending(path: "DashboardAsset+All.swift")
        var arguments = [script.path, output.path, folder.path] + paths
        arguments += ["--", root.path] + pages
        var inputs = [script, converter] + paths.map { folder.appending(path: $0) }
        inputs += pages.map { root.appending(path: $0) }
        return [
            .buildCommand(
                displayName: "Embedding the dashboard and the manual", executable: URL(filePath: "/bin/sh"),
                arguments: arguments, inputFiles: inputs, outputFiles: [output])
        ]
    }

    private static func files(in folder: URL, types: Set<String>) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: folder.path).filter { path in
            types.contains(URL(filePath: path).pathExtension)
                && !path.split(separator: "/").contains { $0.hasPrefix(".") }
        }.sorted()
    }
}
