package import Buffers
package import Dispatcher
import HTTPClient
package import RowQueue
package import RuleEngine

/// Renders rows into records, and records into requests. The wire, `rules test` and dead letters all use it.
package final class WebhookRenderer: RowRenderer {
    package let settings: WebhookSettings
    let url: WebhookURL
    private let headers: WebhookHeaders
    private let body: WebhookBody
    package let placeholders: [Template.Placeholder]
    package let showsDeliveryID: Bool
    package let attempt: Int
    package let rowStorage: RowStorage
    private let lazyMask: LazyMask

    package init(_ settings: WebhookSettings) throws(SinkFailure) {
        self.settings = settings
        url = try WebhookURL(settings)
        headers = try WebhookHeaders(settings)
        body = try WebhookBody(settings)
        placeholders = url.placeholders + headers.placeholders + body.placeholders
        showsDeliveryID = placeholders.contains { $0.kind == .meta }
        attempt = placeholders.contains { $0.kind == .meta && $0.path.last == "attempt" } ? AttemptNumber.mark : 1
        if case .row = body { rowStorage = .body } else { rowStorage = .copy }
        lazyMask = LazyMask()
    }

    package var writesWholeRow: Bool {
        switch body {
        case .row, .form(nil): true
        case .none, .text, .json, .form: false
        }
    }

    package var constantTarget: [UInt8]? { url.constantTarget }

    package var mask: SecretMask { lazyMask.value { SecretMask(settings.secrets) } }

    package func render(
        row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts {
        let start = output.count
        do throws(EvaluationError) { try url.renderTarget(row: row, into: output, context: context) } catch {
            throw context.failure(error, in: "url")
        }
        let targetEnd = output.count
        try headers.render(row: row, into: output, context: context)
        let parts = RenderedParts(target: targetEnd - start, headers: output.count - targetEnd)
        do throws(EvaluationError) { try body.render(row: row, into: output, context: context) } catch {
            throw context.failure(error, in: "body")
        }
        return parts
    }

    /// Replaces a request's URL and headers with those of a record.
    func buildHead(target: Bytes, headers recordLines: Bytes, url output: OutputBuffer, into lines: HeaderLines) {
        output.removeAll()
        url.append(target: target, to: output)
        headers.fill(lines, recordLines: recordLines)
    }

    package func preview(target: Bytes, headers: Bytes, body: Bytes) -> RowPreview? {
        let (url, lines) = (OutputBuffer(), HeaderLines())
        buildHead(target: target, headers: headers, url: url, into: lines)
        return .request(
            RequestPreview(
                method: settings.method.rawValue.uppercased(), url: url.description, headers: lines.fields,
                body: settings.method.hasBody ? Array(body) : nil))
    }
}
