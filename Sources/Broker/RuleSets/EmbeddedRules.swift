package import Dispatcher
package import Logging
package import Replication

/// An ``EmbeddedBroker`` with rules, whose sinks run in its ticks. Not thread-safe. [ADR-0035]
package struct EmbeddedRules {
    private final class NoPoller: Poller {
        func wakeUp() {}
        func run(until deadline: Int64) {}
        func shutDown() {}
    }

    package let broker: EmbeddedBroker
    package let rules: ActiveRules

    /// - Parameters:
    ///   - adapt: gives each action a sink that does no I/O.
    ///   - install: installs the rules that the node starts with.
    package init(
        _ options: NodeOptions, runtime: ManualRuntime, cluster: (any SessionCluster)?, logger: Logger,
        adapt: @escaping @Sendable (SinkDefinition) -> SinkDefinition, install: (ActiveRules) throws -> Void
    ) throws {
        var made: ActiveRules?
        broker = try EmbeddedBroker(options, runtime: runtime, cluster: cluster, logger: logger) { node in
            let rules = ActiveRules(
                node, options: .init(dataDirectory: "/"), poller: NoPoller(), adapt: adapt, logger: logger)
            made = rules
            try install(rules)
        }
        guard let made else { preconditionFailure("A broker is prepared before it starts.") }
        rules = made
        broker.pollSinks = made.runtime.poll
    }
}
