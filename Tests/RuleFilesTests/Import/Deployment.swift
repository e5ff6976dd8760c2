import ConfigSchema
import EMQXImport
import EMQXSyntax
import Foundation
import Testing

let builtInUsers = "authentication = [{mechanism = password_based, backend = built_in_database}]\n"
let dataVolume = "volumes: ['store:/opt/emqx/data']"
let jwtVariables = "{EMQX_AUTHENTICATION__1__MECHANISM: jwt, EMQX_AUTHENTICATION__1__SECRET: key}"

/// The files of an EMQX deployment.
struct Deployment: Sendable, CustomTestStringConvertible {
    private var inputs: [String] = []
    private var contents: [String: [UInt8]]

    /// - Parameters:
    ///   - service: the keys of the service `broker` in a `compose.yml`, which becomes the first input.
    ///   - files: the inputs.
    ///   - beside: files that exist and are not inputs.
    init(
        service: String? = nil, image: String = "emqx/emqx:5.8.6", files: KeyValuePairs<String, String> = [:],
        beside: [String: String] = [:]
    ) {
        contents = beside.mapValues { Array($0.utf8) }
        if let service { add("compose.yml", "services: {broker: {image: '\(image)', \(service)}}".utf8) }
        for (name, text) in files { add(name, text.utf8) }
    }

    var testDescription: String { inputs.joined(separator: " ") }

    mutating func add(_ input: String, _ bytes: some Sequence<UInt8>) {
        inputs.append(input)
        contents[input] = Array(bytes)
    }

    /// Converts the files in a temporary folder, since the importer asks the file system about mounts.
    func imported(version: String? = nil, allowsAnonymous: Bool = false) throws -> Imported {
        let root = FileManager.default.temporaryDirectory.path + "/sluice-import-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: root) }
        // The importer also searches the two folders above an input.
        let folder = "\(root)/deployment/in/"
        for (name, bytes) in contents {
            let file = URL(fileURLWithPath: folder + name)
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data(bytes).write(to: file)
        }
        var options = ImportOptions()
        options.version = version.flatMap { EMQXVersion($0) }
        options.allowsAnonymous = allowsAnonymous
        var environment = Environment.regularFiles()
        environment.variables = ["HOME": root]
        let files = try inputs.map { try InputFile(reading: folder + $0) }
        return try Imported(EMQXConversion(files, into: "\(root)/out", options: options, environment: environment))
    }

    /// The problem that stops the import.
    func problem() throws -> ConfigProblem {
        let failure = try #require(throws: ImportFailure.self) { try imported() }
        return failure.problem
    }
}

/// The report and the output of an import.
struct Imported {
    let report: ImportReport
    /// By their path in the output folder.
    let files: [String: String]
    /// The text of `sluice.yaml`.
    let config: String

    fileprivate init(_ conversion: EMQXConversion) throws {
        var files: [String: String] = [:]
        for file in conversion.files { files[file.path] = String(decoding: file.bytes, as: UTF8.self) }
        config = try #require(files["sluice.yaml"])
        report = conversion.report
        self.files = files
    }

    /// With the unknown objects.
    var leftOut: [String] { report.items.filter(\.status.isLeftOut).map(\.object) }
    var unknown: [String] { report.items.filter { $0.status == .unknown }.map(\.object) }
    var passesStrict: Bool { report.leftOutCount == 0 }

    /// The addresses of the listeners and the dashboard.
    var binds: [String] { config.matches(of: /\n *bind: (\S+)/).map { String($0.1) } }

    /// `sluice.yaml`, parsed.
    var settings: YAMLNode? { YAMLParser.parse(SourceFile(name: "sluice.yaml", text: config)).documents.first }
    var noMatch: String? { settings?.at("authorization", "no_match")?.text }

    func item(_ object: String) throws -> ImportReport.Item {
        let item = report.items.first { $0.object == object }
        return try #require(item, "\(object) is not in the report:\n\(report.text)")
    }

    func notes(_ object: String) throws -> String { try item(object).notes.joined(separator: " ") }
}
