import RuleFiles
import Sinks

struct RunningSink {
    var worker: SinkWorker
    /// The hash of its definition.
    var content: String
    var watch: SinkAlarms.Watch
}

/// Starts the sinks of a rule set.
struct SinkStarter: Sendable {
    let runtime: SinkRuntime
    let alarms: SinkAlarms
    let environment: SinkEnvironment

    /// - Returns: by id, the unchanged running sinks and the newly started ones.
    /// - Throws: if a sink cannot start that may not fail. The ones started by this call are stopped, and have sent nothing.
    func start(
        _ definition: RuleSetDefinition, keeping running: [String: RunningSink], _ mayFail: (ActionDefinition) -> Bool,
        _ failures: inout [String: String]
    ) throws(SinkFailure) -> [String: RunningSink] {
        var sinks: [String: RunningSink] = [:]
        do throws(SinkFailure) {
            for action in definition.actions where action.isEnabled {
                do throws(SinkFailure) { sinks[action.id] = try sink(for: action, running[action.id]) } catch {
                    guard mayFail(action) else { throw SinkFailure("\(action.id): \(error.reason)") }
                    failures[action.id] = error.reason
                }
            }
            for use in definition.rules.flatMap(\.actions) {
                guard case .console = use.kind else { continue }
                sinks[use.name] =
                    if let known = running[use.name] { known } else {
                        try start(.console(use.name), content: "console")
                    }
            }
        } catch {
            for (id, sink) in sinks where running[id]?.worker !== sink.worker {
                sink.watch.end()
                sink.worker.beginDrain(until: .now, keepsStored: true)
            }
            throw error
        }
        for (id, sink) in sinks where running[id]?.worker !== sink.worker { sink.worker.activate() }
        return sinks
    }

    private func sink(for action: ActionDefinition, _ running: RunningSink?) throws(SinkFailure) -> RunningSink {
        if let running, running.content == action.content.hash { return running }
        let definition = try action.sinkDefinition(in: environment)
        return try start(definition, content: action.content.hash)
    }

    private func start(_ definition: SinkDefinition, content: String) throws(SinkFailure) -> RunningSink {
        let watch = alarms.watch("\(definition.type):\(definition.name)")
        var definition = definition
        definition.content = content
        definition.stateObserver = { watch.changed(to: $0) }
        definition.troubleObserver = { watch.changed(to: $0) }
        do throws(SinkFailure) {
            return RunningSink(worker: try runtime.prepare(definition), content: content, watch: watch)
        } catch {
            watch.end()
            throw error
        }
    }
}
