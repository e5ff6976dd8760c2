/// Checks that the messages of some topics must pass: an entry of EMQX's `schema_validation.validations`.
package final class PayloadValidation: Sendable {
    package enum Strategy: String, Sendable, CaseIterable {
        case allPass = "all_pass"
        case anyPass = "any_pass"
    }

    package enum Check: Sendable {
        /// It passes if the statement selects a row.
        case sql(CompiledRule)
        case json(JSONSchemaValidator)
        case protobuf(ProtobufCodec)
    }

    package let name: String
    /// Valid topic filters.
    package let topics: [String]
    package let strategy: Strategy
    /// EMQX's `drop` is `reject`, and its `ignore` is `pass`.
    package let onInvalid: PayloadDeclaration.InvalidAction
    /// At least one.
    package let checks: [Check]
    /// Changes with the validation and with its schemas.
    package let contentHash: String

    package init(
        name: String, topics: [String], strategy: Strategy, onInvalid: PayloadDeclaration.InvalidAction,
        checks: [Check], contentHash: String = ""
    ) {
        self.name = name
        self.topics = topics
        self.strategy = strategy
        self.onInvalid = onInvalid
        self.checks = checks
        self.contentHash = contentHash
    }

    /// Runs the checks in order, until the strategy is decided. It uses the arena, which the caller resets.
    /// - Parameter event: a `message.publish`.
    /// - Returns: nil if the message is valid; otherwise the fault of the first check that has failed.
    package func fault(of event: any EventColumns, in context: EvaluationContext) -> PayloadFault? {
        var first: PayloadFault?
        for position in checks.indices {
            let fault = fault(of: event, at: position, in: context)
            switch (strategy, fault) {
            case (.allPass, nil): continue
            case (.allPass, _?), (.anyPass, nil): return fault
            case (.anyPass, _?): first = first ?? fault
            }
        }
        if checks.count > 1 { first?.reason += " (no other check passes)" }
        return first
    }

    private func fault(of event: any EventColumns, at position: Int, in context: EvaluationContext) -> PayloadFault? {
        switch checks[position] {
        case .sql(let rule): fault(of: event, selecting: rule, number: position + 1, in: context)
        case .json(let validator): fault(of: event, codec: nil, validator: validator, in: context)
        case .protobuf(let codec): fault(of: event, codec: codec, validator: nil, in: context)
        }
    }

    private func fault(
        of event: any EventColumns, selecting rule: CompiledRule, number: Int, in context: EvaluationContext
    ) -> PayloadFault? {
        let rows = context.checkedRows
        defer { rows.removeAll() }
        switch rule.evaluate(event, in: context, rows: rows) {
        case .passed: return nil
        case .noResult: return PayloadFault("SQL check \(number) selects no row")
        case .failed(let error) where error.isMalformedPayload || error.isBound: return PayloadFault(error)
        // The other explanations may quote the payload.
        case .failed(let error): return PayloadFault("SQL check \(number) raises \(error.name)")
        }
    }

    private func fault(
        of event: any EventColumns, codec: ProtobufCodec?, validator: JSONSchemaValidator?,
        in context: EvaluationContext
    ) -> PayloadFault? {
        do throws(EvaluationError) {
            let payload = try event.value(of: .payload, in: context)
            guard payload.kind == .string else { return PayloadFault("the message has no payload") }
            // The check names its own format, whichever an SQL check has read the payload in.
            context.arena.declare(payload: payload.bytes, codec: nil)
            return context.fault(of: payload.bytes, codec: codec, validator: validator)
        } catch { return PayloadFault(error) }
    }
}
