import Buffers
import RowQueue
import RuleEngine

/// Makes frames of one format, from rows or from frames of other formats. Confined to one thread. [ADR-0037]
final class RowEncoder {
    /// What a frame was made for.
    struct Source {
        /// See ``StoredRow``, like the next three.
        var definition: UInt64
        var target: Bytes
        var attemptMark = AttemptNumber.mark
        var hasForeignKey = false
    }

    let format: RowFormat
    private let renderer: any RowRenderer
    private let nanosecondRenderer: (any NanosecondRenderer)?
    private let nanoseconds: NanosecondCounter?
    private let storage: RowStorage
    private let order: DeliveryOrder
    private let showsAttempt: Bool
    private var templates: TemplateContext?
    private var lastUse: RuleUse?
    /// For rows that are rendered again.
    private lazy var arena = Arena()

    init(_ format: RowFormat, nanoseconds: NanosecondCounter? = nil) {
        self.format = format
        self.nanoseconds = nanoseconds
        renderer = format.renderer
        nanosecondRenderer = renderer as? any NanosecondRenderer
        storage = format.storage
        order = format.order
        showsAttempt = renderer.attempt == AttemptNumber.mark
    }

    /// Appends a new row's frame; nothing if it throws.
    /// - Parameters:
    ///   - body: replaces the rendered one.
    ///   - nanosecond: of a row that was sent before; see ``NanosecondRenderer``.
    @inline(__always)
    func append(
        _ row: Value, _ use: RuleUse, _ event: RowEvent, id: DeliveryID, body: Bytes? = nil, nanosecond: UInt32? = nil,
        in arena: Arena, to output: OutputBuffer
    )
        throws(EvaluationError)
    {
        var header = RowHeader(
            targetLength: 0, headersLength: 0, bodyLength: 0, orderKey: 0, eventMilliseconds: event.timestamp, id: id,
            use: use.index)
        if event.isExactlyOnce, storage != .none { header.flags = .isExactlyOnce }
        if event.isBackfilled { header.flags.insert(.isBackfilled) }
        var origin = RowOrigin(event)
        if nanosecondRenderer != nil { origin.nanosecond = nanosecond ?? nanoseconds?.next(of: event) }
        try render(row, use, origin, header, body: body, in: arena, to: output)
    }

    /// Appends a frame that holds the row, and in place of a request the reason why it cannot be rendered.
    func append(
        unrendered row: Value, _ use: RuleUse, _ event: RowEvent, id: DeliveryID, reason: String, in arena: Arena,
        to output: OutputBuffer
    ) {
        var header = RowHeader(
            targetLength: 0, headersLength: 0, bodyLength: reason.utf8.count, orderKey: 0,
            eventMilliseconds: event.timestamp, id: id, use: use.index)
        header.flags = [.hasOrigin, .isUnrendered]
        if event.isExactlyOnce, storage != .none { header.flags.insert(.isExactlyOnce) }
        if event.isBackfilled { header.flags.insert(.isBackfilled) }
        let mark = output.count
        output.reserve(RowHeader.size)
        output.advance(RowHeader.size)
        output.append(reason)
        var origin = RowOrigin(event)
        if nanosecondRenderer != nil { origin.nanosecond = nanoseconds?.next(of: event) }
        // Its sender renders it again, and may succeed.
        if let templates, let key = try? orderKey(of: row, origin, templates) { header.orderKey = key }
        // A row that is too large or nested too deeply for a copy leaves a dead letter without it.
        for kept in [renderer.redacts ? nil : row, nil] {
            output.truncate(to: mark + header.bodyEnd)
            let isCopied = (try? origin.append(kept, as: .copy, use, in: arena, to: output)) != nil
            if isCopied, output.count - mark <= EvaluationLimits.maxRowBytes { break }
        }
        output.endFrame(at: mark, header, trace: origin.trace)
    }

    /// Says why the last row could not be rendered, and names the field.
    func reason(for error: EvaluationError) -> String {
        "the action cannot render \(templates?.failedField.take() ?? "the row"): \(error.explanation)"
    }

    /// Appends the frame of a row that replaces another frame, and keeps its id, time and order.
    func append(
        _ row: Value, _ use: RuleUse, replacing frame: RowFrame, origin: RowOrigin, body: Bytes? = nil, in arena: Arena,
        to output: OutputBuffer
    ) throws(EvaluationError) {
        var header = frame.header
        header.use = UInt32(use.index)
        header.flags.formIntersection(.isBackfilled)
        header.tag = RowPlace.none.rawValue
        try render(row, use, origin, header, body: body, in: arena, to: output)
    }

    /// Appends a frame as this format has it, with its place in memory unset.
    /// - Parameter requeuedAt: set for a dead letter.
    /// - Returns: why that is impossible; nothing is appended then.
    func convert(
        _ frame: RowFrame, from source: Source, use: Int, ruleID: @autoclosure () -> String, requeuedAt: Int64? = nil,
        to output: OutputBuffer
    ) -> String? {
        let mark = output.count
        var origin = RowOrigin(frame)
        if origin.storage == .none {
            guard copy(rowless: frame, from: source, to: output) else {
                return "the row was queued for another server by a version that did not store its source data"
            }
        } else if frame.isUnrendered, origin.row.isEmpty {
            return frame.renderError + "; the row itself was not kept"
        } else if source.definition == format.content, requeuedAt == nil, !frame.isUnrendered {
            output.append(frame.bytes)
        } else {
            origin.requeuedAt = requeuedAt ?? origin.requeuedAt
            if let error = renderAgain(frame, origin, ruleID: ruleID(), to: output) {
                return reason(for: error)
            }
        }
        let made = RowFrame(start: output.start + output.head + mark)
        if made.header.holdsAttempt != 0 {
            AttemptNumber.renew(source.attemptMark, in: output, from: mark + RowHeader.size)
        }
        let isForeign = source.hasForeignKey && made.header.orderKey == frame.header.orderKey && order.hasKeys
        made.update { header in
            header.use = UInt32(use)
            header.tag = RowPlace.none.rawValue
            header.flags.formIntersection([.hasOrigin, .isTraced, .isPacked, .isBackfilled])
            if isForeign { header.flags.insert(.hasForeignKey) }
        }
        return nil
    }

    private func renderAgain(_ frame: RowFrame, _ origin: RowOrigin, ruleID: String, to output: OutputBuffer)
        -> EvaluationError?
    {
        arena.reset()
        templates?.failedField = nil
        let use = RuleUse(
            ruleID: ruleID, undefinedAs: origin.undefinedAs, payloadEncoding: origin.payloadEncoding,
            fieldLists: FieldListOutputs(stored: origin.fieldLists))
        do throws(EvaluationError) {
            guard let row = try origin.row(in: arena, format.catalog) else {
                preconditionFailure("The frame holds its row.")
            }
            // Decoding and encoding could change the text of a number.
            let body = origin.storage == .body && storage == .body ? frame.body : nil
            try append(row, use, replacing: frame, origin: origin, body: body, in: arena, to: output)
            return nil
        } catch { return error }
    }

    /// The target and the headers of a frame may hold credentials, which only their own server gets.
    private func copy(rowless frame: RowFrame, from source: Source, to output: OutputBuffer) -> Bool {
        let isSameOrigin = source.definition == format.origin
        guard isSameOrigin || format.constantTarget != nil else { return false }
        let nothing = Bytes(start: nil, count: 0)
        let target = format.constantTarget != nil ? nothing : frame.target.isEmpty ? source.target : frame.target
        let headers = isSameOrigin ? frame.headers : nothing
        var header = frame.header
        header.targetLength = UInt32(target.count)
        header.headersLength = UInt32(headers.count)
        if case .target = order { header.orderKey = stableHash(target) }
        let mark = output.count
        output.reserve(RowHeader.size)
        output.advance(RowHeader.size)
        output.append(target)
        output.append(headers)
        let bodyStart = output.count
        if frame.isPacked, let unpack = format.unpack {
            unpack(frame.body, output)
            header.flags.remove(.isPacked)
        } else {
            output.append(frame.body)
        }
        header.bodyLength = UInt32(output.count - bodyStart)
        output.endFrame(at: mark, header, trace: frame.trace)
        return true
    }

    /// - Parameter body: replaces the rendered one.
    @inline(__always)
    private func render(
        _ row: Value, _ use: RuleUse, _ origin: RowOrigin, _ header: RowHeader, body: Bytes?, in arena: Arena,
        to output: OutputBuffer
    ) throws(EvaluationError) {
        let mark = output.count
        output.reserve(RowHeader.size)
        output.advance(RowHeader.size)
        do throws(EvaluationError) {
            let templates = templateContext(use, header, arena)
            let parts: RenderedParts
            if let nanosecondRenderer {
                // A row has none unless a shard has queued it for this type of action.
                let nanosecond = origin.nanosecond ?? NanosecondCounter.nanosecond(of: header.id)
                parts = try nanosecondRenderer.render(
                    row: row, at: origin.messageTime ?? MessageTime(header.eventMilliseconds),
                    nanosecond: Int(nanosecond), into: output, context: templates)
            } else {
                parts = try renderer.render(row: row, use: use, into: output, context: templates)
            }
            let bodyStart = mark + RowHeader.size + parts.target + parts.headers
            if let body {
                output.truncate(to: bodyStart)
                output.append(body)
            }
            var header = header
            header.targetLength = UInt32(parts.target)
            header.headersLength = UInt32(parts.headers)
            header.bodyLength = UInt32(output.count - bodyStart)
            header.holdsAttempt = showsAttempt ? 1 : 0
            if parts.isPacked { header.flags.insert(.isPacked) }
            if case .target = order {
                header.orderKey = stableHash(
                    Bytes(rebasing: output.bytes[(mark + RowHeader.size)...].prefix(parts.target)))
            } else {
                do throws(EvaluationError) {
                    header.orderKey = try orderKey(of: row, origin, templates) ?? header.orderKey
                } catch { throw templates.failure(error, in: "order_key") }
            }
            if storage != .none {
                let isInexact = storage == .body && (templates.encodesPayloads || templates.hasAlteredText)
                try origin.append(row, as: isInexact ? .copy : storage, use, in: arena, to: output)
                header.flags.insert(.hasOrigin)
            }
            guard output.count - mark <= EvaluationLimits.maxRowBytes else { throw .memoryLimit }
            output.endFrame(at: mark, header, trace: origin.trace)
        } catch {
            output.truncate(to: mark)
            throw error
        }
    }

    /// Nil if the row and its origin do not tell.
    @inline(__always)
    private func orderKey(of row: Value, _ origin: RowOrigin, _ templates: TemplateContext) throws(EvaluationError)
        -> UInt64?
    {
        switch order {
        case .none, .total: 0
        case .client: origin.keys?.client
        case .topic: origin.keys?.topic
        case .target: nil
        case .key(let template): stableHash(try template.bytes(row: row, context: templates))
        }
    }

    private func templateContext(_ use: RuleUse, _ header: RowHeader, _ arena: Arena) -> TemplateContext {
        let templates: TemplateContext
        if let known = self.templates, known.arena === arena {
            templates = known
        } else {
            templates = TemplateContext(arena: arena, attempt: renderer.attempt)
            self.templates = templates
            lastUse = nil
        }
        if use !== lastUse {
            lastUse = use
            templates.ruleID = use.ruleID
            templates.undefinedAs = use.undefinedAs
            templates.jsonTextOutputs = use.jsonTextOutputs ?? use.fieldLists.jsonTextOutputs
            templates.payloadEncoding = use.payloadEncoding
        }
        templates.hasAlteredText = false
        templates.eventMilliseconds = header.eventMilliseconds
        templates.utcOffset = renderer.utcOffset(at: header.eventMilliseconds)
        if renderer.showsDeliveryID { templates.deliveryID = header.id.text }
        return templates
    }
}
