package import ConfigSchema
package import EMQXSyntax
import Glibc

/// Converts EMQX's files to Sluice's, in memory. The real loaders accept the result, and it allows no client more than
/// the input does.
package struct EMQXConversion {
    package let files: [OutputFile]
    package let report: ImportReport

    /// - Parameters:
    ///   - folder: the absolute path that the files will be written to.
    ///   - environment: the variables and files that the input may refer to.
    /// - Throws: ``ImportFailure``.
    package init(
        _ inputs: [InputFile], into folder: String, options: ImportOptions = ImportOptions(),
        environment: Environment = .regularFiles()
    ) throws {
        let builder = ReportBuilder()
        let input = try EMQXInput(inputs, options: options, environment: environment, report: builder)
        let context = ImportContext(input, folder: folder, isEditable: options.isEditable, report: builder)
        let ruleFiles = try RuleSetConverter(context).convert()
        let configuration = try ConfigurationConverter(context, allowsAnonymous: options.allowsAnonymous).convert()
        if !options.isEditable { APIObject.adviseOption(context) }
        ValidationConverter.addNotice(context)
        if !context.seeds.isBlank, FileKind(of: folder + "/data") == .folder {
            builder.report.notices.append(
                "\(folder)/data is from an earlier run, and takes no seed file for a table that it has. To start with all of them, move it away."
            )
        }
        input.unread.report(to: builder)
        ListenerConverter.reportClosed(context)
        guard context.usesInput || input.ports != nil else {
            let reason = builder.report.items.first { $0.status.isLeftOut }
                .map { "; \($0.object): \($0.notes.joined(separator: " "))" }
            throw ImportFailure(
                .missingInput, "nothing in the input can be imported\(reason ?? "")",
                hint: "name EMQX 5's emqx.conf and cluster.hocon", file: inputs.first?.path ?? "input")
        }
        files = context.files + ruleFiles + [configuration]
        report = builder.report
    }
}

extension Environment {
    /// The process's environment, without devices and pipes, which a configuration could name to block the import.
    package static func regularFiles() -> Environment {
        Environment(variables: Environment.process().variables) { path in
            var status = stat()
            guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
            return FileReading.bytes(ofFile: path)
        }
    }
}
