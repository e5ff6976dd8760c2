package import ConfigSchema
import Dispatcher
import Sinks
import TLS

/// Warns of client certificates that are not valid or expire soon, and of unusable key files. It reads files and depends on the time, so loading does not
/// run it; a node raises alarms instead.
package enum CertificateCheck {
    /// A file that cannot be read is skipped, because it may exist only on the nodes.
    /// - Parameter now: seconds since 1970.
    package static func problems(in rules: RuleSetDefinition, now: Int64) -> [ConfigProblem] {
        let sinks = rules.actions.filter(\.isEnabled).map { action in
            (action.values.node, try? action.sinkDefinition(dataDirectory: "/").clientCertificateFile)
        }
        let keys = rules.actions.filter(\.isEnabled).flatMap { $0.sinkType.fileProblems($0.configuration) }
        return keys
            + sinks.compactMap { node, file in
                guard let file, let validities = try? TLSFile(file).validities(),
                    let problem = CertificateProblem.all(in: validities, now: now).first
                else { return nil }
                return node.problem(.certificateDate, "\(problem)", severity: .warning, hint: problem.remedy)
            }
    }
}
