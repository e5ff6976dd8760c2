import Access
import AccessBackends
import ConfigSchema
import EMQXSyntax
import NodeConfig

/// What the converters share. Each takes its keys out of ``source``; the keys that remain are reported as left out.
final class ImportContext {
    /// The one chain that has the built-in users, by EMQX's name, and how their passwords are hashed.
    typealias BuiltInUsers = (group: String, hashes: PasswordHashSettings)

    let input: EMQXInput
    var source: Setting
    /// Absolute.
    let folder: String
    /// See ``ImportOptions/isEditable``.
    let isEditable: Bool
    let report: ReportBuilder
    var fileNames = UniqueNames()
    /// Secrets, certificates, access lists and schemas of the imported objects.
    var files: [OutputFile] = []
    /// The value of the key `seed`.
    private(set) var seeds = Setting.map()
    /// Whether the output has anything of the input.
    var usesInput = false
    var builtInUsers: BuiltInUsers?
    /// The names of the bridges in the output, by EMQX's `type:name`.
    var bridgeNames: [String: String] = [:]
    /// The listeners that EMQX opens and that are left out.
    var closedListeners: [String] = []
    /// The validations that refuse messages in EMQX and are left out.
    var missingValidations: [String] = []
    /// By the path of a converted access list, its `acl.conf` if that means the same.
    var originalAccessLists: [String: String] = [:]
    /// The enabled transformations that are left out.
    var missingTransformations: [String] = []

    init(_ input: EMQXInput, folder: String, isEditable: Bool, report: ReportBuilder) {
        self.input = input
        source = input.configuration
        self.folder = folder
        self.isEditable = isEditable
        self.report = report
    }

    /// Adds the file of a key of `seed`.
    /// - Returns: a sentence for the report.
    @discardableResult
    func addSeed(_ key: String, _ bytes: [UInt8], suffix: String = ".json") -> String {
        let path = "secrets/" + fileNames.make(from: "seed-\(key)") + suffix
        files.append(OutputFile(path: path, bytes: bytes, isSecret: true))
        seeds[key] = .text(path)
        usesInput = true
        return "A new data directory starts with \(path)."
    }

    /// The members of a mapping; any other value is reported.
    func entries(of value: Setting?, _ object: String) -> [(key: String, value: Setting)] {
        guard let value, value.kind != .map, !value.isBlank else {
            return value?.entries.filter { $0.value.kind != .null } ?? []
        }
        report.add(object, .leftOut, "It must be a mapping.", at: value.place)
        return []
    }

    /// An environment that has only the files of the output, for the loaders.
    func environment(adding more: [OutputFile]) -> Environment {
        let pairs = (files + more).flatMap { [($0.path, $0.bytes), ("\(folder)/\($0.path)", $0.bytes)] }
        let contents = Dictionary(pairs) { _, last in last }
        return Environment { contents[$0] }
    }

    func load(configuration text: String, adding more: [OutputFile] = []) -> BrokerConfiguration.Loaded {
        let file = OutputFile(path: "sluice.yaml", bytes: Array(text.utf8), isSecret: false)
        return BrokerConfiguration.load(
            file: file.path, environment: environment(adding: more + [file]), shared: SharedSettings(), catalogue: .full
        )
    }
}

extension String {
    /// With a capital and a full stop.
    var asSentence: String { prefix(1).uppercased() + dropFirst() + (hasSuffix(".") ? "" : ".") }
}

extension ConfigProblem {
    var sentence: String { "\(code): \(message)\(hint.map { "; \($0)" } ?? "")".asSentence }
}
