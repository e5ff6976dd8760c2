import Buffers
import RuleEngine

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

    /// What either FROM takes: topic filters of publishes, and the names of other events.
    package private(set) var filters: [String] = []
    package private(set) var events: [String] = []
    private let statements: [(rule: CompiledRule, context: EvaluationContext)]
    private let (event, arena, rows) = (ArchivedEvent(), Arena(), RowList())

    package init(_ statement: TriedRule, previous: TriedRule?) {
        statements = [statement, previous].compactMap { $0 }.map { ($0.rule, $0.makeContext(0)) }
        for topic in Set(statements.flatMap(\.rule.topics)) {
            switch topic {
            case .invalid: break
            case .filter(let filter): filters.append(filter)
            case .event(let event): events.append(event.rawValue)
            }
        }
    }

    /// - Returns: nil if the line is not an event.
    package func run(_ line: String) -> Outcome? {
        arena.reset()
        return Array(line.utf8).withUnsafeBytes { line in
            do throws(ArchivedEvent.BadLine) { try event.read(line, in: arena) } catch { return nil }
            // The same seed for both, so that a random value does not count as a change.
            let seed = UInt64.random(in: .min ... .max)
            let results = statements.map { evaluate($0.rule, $0.context, seed: seed) }
            return Outcome(
                id: event.text(of: .id), topic: event.text(of: .topic), rows: results[0].rows, error: results[0].error,
                previousRows: results.dropFirst().first?.rows)
        }
    }

    private func evaluate(_ rule: CompiledRule, _ context: EvaluationContext, seed: UInt64) -> (
        rows: [String], error: String?
    ) {
        guard rule.listens(to: event.kind, topic: event.topic) else { return ([], nil) }
        context.arena.reset()
        rows.removeAll()
        context.random = RandomSource(seed: seed)
        context.nowNanoseconds = Int64(event.timestamp ?? 0) * 1_000_000
        do throws(EvaluationError) {
            switch rule.evaluate(event, in: context, rows: rows) {
            case .noResult: return ([], nil)
            case .failed(let error): throw error
            case .passed(let count): return (try rows.texts(count, in: context.arena), nil)
            }
        } catch { return ([], "\(error.name): \(error.explanation)") }
    }
}

extension RowList {
    /// The first rows as JSON. A binary payload is written in Base64.
    func texts(_ count: Int, in arena: Arena) throws(EvaluationError) -> [String] {
        let (output, templates) = (OutputBuffer(), TemplateContext(arena: arena))
        templates.payloadEncoding = .auto
        return try (0..<count).map { index throws(EvaluationError) in
            output.removeAll()
            do throws(EvaluationError) { try JSON.append(self[index], to: output) } catch {
                output.removeAll()
                try templates.appendRow(self[index], to: output)
            }
            return output.description
        }
    }
}
