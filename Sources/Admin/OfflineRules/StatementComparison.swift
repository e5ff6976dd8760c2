package import Archive
import Buffers
package import RuleEngine
import Windows

/// Evaluates a statement, and optionally the one that it would replace, for rows of the managed archive. Confined to one thread.
package final class StatementComparison {
    package struct Outcome {
        package let id: String
        package let topic: String
        /// One JSON text per row.
        package let rows: [String]
        /// Why the statement raised.
        package let error: String?
        /// The rows of the previous statement; nil if there is none.
        package let previousRows: [String]?
    }

    /// What either FROM takes.
    package let sources: ArchiveFilter.Sources
    /// Whether the events have to come oldest first, and ``finish()`` has to follow.
    package let isStateful: Bool
    private let statements: [(rule: CompiledRule, run: OfflineRun)]
    private let (event, arena) = (ArchivedEvent(), Arena())

    package init(_ statement: OfflineRule, previous: OfflineRule?) {
        statements = [statement, previous].compactMap { $0 }.map { ($0.compiled, $0.start(in: $0.makeContext(0))) }
        isStateful = statements.contains(where: \.run.isStateful)
        sources = ArchiveFilter.Sources(Set(statements.flatMap(\.rule.topics)))
    }

    /// - Returns: nil if the line is not an event.
    package func run(_ line: String) -> Outcome? {
        arena.reset()
        return Array(line.utf8).withUnsafeBytes { line in
            do throws(ArchivedEvent.BadLine) { try event.read(line, in: arena) } catch { return nil }
            // The same seed for both, so that a random value does not count as a change.
            let seed = UInt64.random(in: .min ... .max)
            return compare(id: event.text(of: .id), topic: event.text(of: .topic)) { rule, run, receive in
                run.context.random = RandomSource(seed: seed)
                run.advance(to: Int64(event.timestamp ?? 0) * 1_000_000, receive)
                guard event.isTaken(by: rule) else { return }
                if let loss = event.loss(for: rule, in: arena) {
                    let name = loss == .notStored ? "payload_not_stored" : "redacted"
                    return receive(.failure(.rejected(name: name, reason: loss.explanation)), event)
                }
                run.feed(event, receive)
            }
        }
    }

    /// The rows of the windows that are still open.
    package func finish() -> Outcome { compare(id: "", topic: "") { $1.finish($2) } }

    private func compare(id: String, topic: String, _ step: (CompiledRule, OfflineRun, OfflineRun.Receiver) -> Void)
        -> Outcome
    {
        let results = statements.map { rule, run in
            var result: (rows: [String], error: String?) = ([], nil)
            step(rule, run) { output, _ in
                do throws(EvaluationError) {
                    result.rows.append(
                        try output.row.json(in: run.context.arena, undefinedAs: rule.options.version.undefinedAs))
                } catch {
                    result.error = result.error ?? "\(error.name): \(error.explanation)"
                }
            }
            return result
        }
        return Outcome(
            id: id, topic: topic, rows: results[0].rows, error: results[0].error,
            previousRows: results.dropFirst().first?.rows)
    }
}

extension Value {
    /// A row as JSON. A binary payload is written in Base64.
    package func json(in arena: Arena, undefinedAs: JSON.UndefinedEncoding) throws(EvaluationError) -> String {
        let output = OutputBuffer()
        do throws(EvaluationError) { try arena.appendJSON(self, to: output, undefinedAs: undefinedAs) } catch {
            let templates = TemplateContext(arena: arena)
            templates.undefinedAs = undefinedAs
            output.removeAll()
            try templates.appendRow(self, to: output)
        }
        return output.description
    }
}
