import ArgumentParser
import Control
import FoundationEssentials

/// `sluice doctor`: collects ``Evidence``, runs the pure ``Checks`` on it, and prints a ``DoctorReport``.
struct Doctor: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor", abstract: "Check a node and its cluster, and give a remedy for each finding.",
        discussion: "It changes nothing. If the node is not running, it checks what the files show.\n\n"
            + "Exit codes: 0 healthy, 1 problems, 3 something could not be checked, 6 only warnings.")

    @Option(name: .shortAndLong, help: Configuration.help, completion: .file())
    var config: String?

    @Flag(help: "Print JSON.")
    var json = false

    @Option(
        defaultAsFlag: SupportBundle.defaultName, parsing: .next,
        help: ArgumentHelp("Also write a support file without secrets or payloads.", valueName: "file"),
        completion: .file())
    var bundle: String?

    @Option(help: "How many seconds to wait for the node, and for files.")
    var timeout: UInt16 = 10

    func validate() throws {
        guard timeout > 0 else { throw ValidationError("--timeout must be at least 1") }
        guard bundle != "" else { throw ValidationError("--bundle needs a file name, or no value") }
    }

    func run() throws {
        // Before the collector changes the working directory.
        let bundlePath = bundle.map { URL(fileURLWithPath: $0).path }
        let file = Configuration.locateNode(config).file.map { URL(fileURLWithPath: $0).path }
        let evidence = EvidenceCollector(file: file, seconds: Int(timeout), withSupport: bundle != nil).collect()
        var report = DoctorReport(evidence)
        var failure: ControlError?
        if let bundlePath {
            do throws(ControlError) {
                report.bundle = try SupportBundle(evidence, report).write(to: bundlePath)
            } catch { failure = error }
        }
        if json {
            if let failure { throw failure }
            Console.write(try ControlJSON.encode(report, pretty: true) + "\n".utf8)
        } else {
            Console.write(DoctorText(report: report, config: config, hasColours: Terminal.hasColours(1)).text)
            if let failure { throw failure }
        }
        if report.exitCode != 0 { throw ExitCode(report.exitCode) }
    }
}
