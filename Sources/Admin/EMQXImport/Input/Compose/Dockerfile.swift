import ConfigSchema
import EMQXSyntax

/// Reads the last stage of a Dockerfile: its base image, and the variables and files that it adds. The effect of any other
/// step is unknown.
struct Dockerfile {
    private struct Instruction {
        let name: String
        let arguments: String
        let place: Place
    }

    /// These write no configuration.
    private static let harmlessInstructions: Set = [
        "USER", "EXPOSE", "LABEL", "MAINTAINER", "HEALTHCHECK", "STOPSIGNAL", "VOLUME",
    ]
    private static let harmlessPrograms: Set<Substring> = [
        "apt-get", "apt", "apk", "yum", "dnf", "chown", "chmod", "mkdir", "set", "update-ca-certificates",
    ]

    private var image: ContainerImage
    private let context: String
    private let buildArguments: [String: String]
    /// Whether `.dockerignore` may keep settings out of a copied folder.
    private let ignoresSettings: Bool
    private var values: [String: String] = [:]
    private var workingFolder = ContainerFiles.home

    /// - Parameters:
    ///   - build: a service's key of that name.
    ///   - folder: where its relative paths begin.
    static func image(of build: YAMLNode, in folder: String, _ project: ComposeProject, _ environment: Environment)
        throws -> ContainerImage
    {
        let context = project.hostPath(project.roughText(build["context"] ?? build) ?? ".", in: folder) + "/"
        let path = project.hostPath(project.roughText(build["dockerfile"]) ?? "Dockerfile", in: context)
        let inline = project.roughText(build["dockerfile_inline"]).map { Array($0.utf8) }
        guard build["target"] == nil, let bytes = inline ?? environment.readFile(path) else {
            let reason = build["target"] == nil ? "\(path) cannot be read." : "Only a Dockerfile's last stage is read."
            return ContainerImage(unreadBecause: reason, at: Place(build))
        }
        let pairs =
            (build["args"]?.entries ?? []).map { ($0.name, project.roughText($0.value) ?? "") }
            + (build["args"]?.items ?? []).compactMap(project.roughText).map(assignment)
        var reader = Dockerfile(
            image: ContainerImage(unreadBecause: "\(path) has no FROM.", at: Place(build)), context: context,
            buildArguments: Dictionary(pairs) { $1 }, ignored: environment.readFile(context + ".dockerignore") ?? [])
        for instruction in instructions(in: try InputFile(path: path, bytes: bytes).text()) {
            guard try !reader.apply(instruction) else { continue }
            reader.image.addUnread(
                "The effect of the \(instruction.name) at \(instruction.place) is not known.", at: instruction.place)
        }
        return reader.image
    }

    private init(image: ContainerImage, context: String, buildArguments: [String: String], ignored: [UInt8]) {
        ignoresSettings = String(decoding: ignored, as: UTF8.self).contains(/conf|hocon|csv|etc|\*(\s|$)/)
        self.image = image
        self.context = context
        self.buildArguments = buildArguments
    }

    /// - Returns: whether its effect is known.
    private mutating func apply(_ instruction: Instruction) throws -> Bool {
        switch instruction.name {
        case "RUN": return Self.isHarmless(command: instruction.arguments)
        case "ENTRYPOINT", "CMD": return ContainerImage.onlyStartsEMQX([instruction.arguments])
        case "ENV", "ARG": return setValues(instruction)
        case "FROM":
            let text = expanded(instruction.arguments, at: instruction.place) ?? ""
            let reference = ContainerImage.words(of: text).first { !$0.hasPrefix("--") } ?? ""
            image = try ContainerImage(String(reference), at: instruction.place)
            workingFolder = ContainerFiles.home
            return true
        case "WORKDIR":
            guard let path = expanded(instruction.arguments, at: instruction.place) else { return false }
            workingFolder = absolute(path)
            return true
        case "COPY", "ADD": return expanded(instruction.arguments, at: instruction.place).map { copy($0) } ?? false
        default: return Self.harmlessInstructions.contains(instruction.name)
        }
    }

    private mutating func setValues(_ instruction: Instruction) -> Bool {
        var words = instruction.arguments.matches(of: /(?:"(?:\\.|[^"\\])*"|'[^']*'|[^\s"'])+/).map { String($0.0) }
        // The older form, `ENV NAME value`.
        if instruction.name == "ENV", words.count > 1, !words[0].contains("=") {
            words = [words[0] + "=" + words.dropFirst().joined(separator: " ")]
        }
        for (name, written) in words.map(Self.assignment) {
            guard let value = unquoted(written, at: instruction.place) else {
                values[name] = nil
                if name.hasPrefix("EMQX_") { return false }
                continue
            }
            guard instruction.name == "ENV" else {
                values[name] = buildArguments[name] ?? (written.isEmpty ? values[name] : value)
                continue
            }
            values[name] = value
            image.variables.append(Variable(name: name, value: value, place: instruction.place))
        }
        return true
    }

    private mutating func copy(_ arguments: String) -> Bool {
        let words = ContainerImage.words(of: arguments).map(String.init)
        let paths = words.filter { !$0.hasPrefix("--") }
        guard paths.count > 1, let last = paths.last, !words.contains(where: { $0.hasPrefix("--from") }) else {
            return false
        }
        let target = absolute(last)
        let isFolder = target.hasSuffix("/") || target.hasSuffix("/.") || ContainerFiles.isImageFolder(target)
        for written in paths.dropLast() {
            let source = context + written
            // ADD unpacks archives.
            guard let kind = FileKind(of: source), written.firstMatch(of: /\.(tar|tgz)/) == nil else { return false }
            if kind == .folder, ignoresSettings { return false }
            let name = kind == .file && isFolder ? InputFile(path: source, bytes: []).name : ""
            image.files.append(ContainerFiles.Copy(from: source, to: "\(target)/\(name)"))
        }
        return true
    }

    private func absolute(_ path: String) -> String { path.hasPrefix("/") ? path : "\(workingFolder)/\(path)" }

    /// Nil if it refers to a variable that the Dockerfile does not set.
    private func expanded(_ text: String, at place: Place) -> String? {
        try? ComposeInterpolation(variables: values).resolve(text.replacing("\\$", with: "$$"), at: place)
    }

    private func unquoted(_ value: String, at place: Place) -> String? {
        if let literal = value.wholeMatch(of: /'([^']*)'/) { return String(literal.1) }
        let inner = value.wholeMatch(of: /"(.*)"/).map { String($0.1) } ?? value
        return expanded(inner.replacing("\\\"", with: "\""), at: place)
    }

    private static func assignment(_ text: String) -> (name: String, value: String) {
        let name = text.prefix { $0 != "=" }
        return (String(name), String(text.dropFirst(name.count + 1)))
    }

    private static func isHarmless(command: String) -> Bool {
        guard !command.contains(where: "<>`(".contains) else { return false }
        return command.split(whereSeparator: ";&|".contains).allSatisfy { part in
            guard let program = ContainerImage.words(of: String(part)).first else { return true }
            return harmlessPrograms.contains(program) || program == "rm" && part.contains("/var/")
        }
    }

    /// Joins continued lines, and skips comments.
    private static func instructions(in source: SourceFile) -> [Instruction] {
        var instructions: [Instruction] = []
        var pending: (text: String, offset: Int)?
        for bytes in source.bytes.split(whereSeparator: "\r\n".utf8.contains) {
            let words = String(decoding: bytes, as: UTF8.self).drop(while: \.isWhitespace)
            let line = String(words.reversed().drop(while: \.isWhitespace).reversed())
            guard !line.isEmpty, !line.hasPrefix("#") else { continue }
            let (start, offset) = pending ?? ("", bytes.startIndex)
            pending = line.hasSuffix("\\") ? (start + line.dropLast() + " ", offset) : nil
            guard pending == nil else { continue }
            let text = start + line
            let name = text.prefix { !$0.isWhitespace }
            instructions.append(
                Instruction(
                    name: name.uppercased(), arguments: String(text.dropFirst(name.count).drop(while: \.isWhitespace)),
                    place: Place(source: source, offset: offset)))
        }
        return instructions
    }
}
