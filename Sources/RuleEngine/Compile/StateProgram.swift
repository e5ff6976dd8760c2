/// The parts of a ``StatementSplit`` that the state operator evaluates, compiled.
package struct StateProgram: Sendable {
    package struct Analytic: Sendable {
        package let shape: AnalyticShape
        package let arguments: [CompiledRule]
        /// Gives the row of the stateful fields, or the values of the next stage.
        package let output: CompiledRule
    }

    package struct Alarm: Sendable {
        /// See ``StatementSplit/Alarm``.
        package let formula: ConditionFormula?
        package let exclusion: CompiledRule?
        package let whenExclusion: CompiledRule?
        package let unseen: CompiledRule?
        package let fieldHashes: [String: UInt64]
        package let keyNames: Set<String>
    }

    /// The number of values that the shard's statement gives for each input.
    package let inputWidth: Int
    package var analytic: Analytic?
    package var window: (shape: WindowShape, output: CompiledRule)?
    package var alarm: Alarm?
}
