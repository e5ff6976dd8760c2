package import Archive
import RuleEngine
import Sinks

extension RuleSetDefinition {
    /// What the rules give to each archive, with the ids of its actions. A disabled archive has what it would record.
    package var archiveRecordings: [(recording: ArchiveRecording, actions: [String])] {
        let archives = actions.filter { $0.type == ArchiveSink.typeName }
        return Dictionary(grouping: archives) { $0.sinkType.destination($0.configuration) }.map { folder, actions in
            let uses = rules.flatMap { rule in
                rule.actions.compactMap { use -> (events: [RecordedEvent], isEnabled: Bool)? in
                    guard case .action(let id) = use.kind, let action = actions.first(where: { $0.id == id }) else {
                        return nil
                    }
                    return (rule.recordedEvents(by: use), rule.isEnabled && action.isEnabled)
                }
            }
            let isEnabled = uses.isEmpty ? actions.contains(where: \.isEnabled) : uses.contains(where: \.isEnabled)
            var recording = ArchiveRecording(folder: folder, state: isEnabled ? .recording : .disabled)
            recording.events = uses.filter { $0.isEnabled == isEnabled }.flatMap(\.events)
            return (recording, actions.map(\.id))
        }
    }

    /// The enabled archives that let clients subscribe, by name.
    package var streams: [StreamDefinition] {
        let archives = actions.filter { $0.type == ArchiveSink.typeName && $0.isEnabled }
        let streams = archives.compactMap { ArchiveSink.stream(of: $0.configuration) }
        guard !streams.isEmpty else { return [] }
        return archiveRecordings.compactMap { recording, _ in
            guard recording.state == .recording, var stream = streams.first(where: { $0.name == recording.archive })
            else { return nil }
            stream.topics = recording.events.filter { $0.event == RecordedEvent.publish }.flatMap { $0.topics ?? ["#"] }
            return stream
        }.sorted { $0.name < $1.name }
    }
}

extension RuleDefinition {
    fileprivate func recordedEvents(by use: RuleActionUse) -> [RecordedEvent] {
        let isEntry = RuleObjectDocument.isArchiveEntry(ruleID: id)
        let conditions = conditions(of: use, isEntry: isEntry)
        // The values of variables and files are shown nowhere.
        let hidesTopics = writtenSQL != nil
        func recorded(_ event: String, topics: [String]? = nil, onlyRefusals: Bool = false) -> RecordedEvent {
            let all = conditions + (hidesTopics && topics != nil ? ["topics from a variable or file"] : [])
            return RecordedEvent(
                event, topics: hidesTopics ? nil : topics,
                condition: all.isEmpty ? (onlyRefusals ? RecordedEvent.refusals : nil) : all.joined(separator: ", "))
        }
        let filters = compiled.topics.compactMap { if case .filter(let filter) = $0 { filter } else { nil } }
        let others = compiled.topics.compactMap { topic -> RecordedEvent? in
            switch topic {
            case .filter, .invalid: return nil
            case .source(let id): return recorded(RuleTopic.sourcePrefix + id)
            case .event(let event):
                guard isEntry else { return recorded(event.rawValue) }
                let limits = ArchiveStatement.limits(of: event, in: sql)
                return recorded(event.rawValue, topics: limits.topics, onlyRefusals: limits.onlyRefusals)
            }
        }
        return (filters.isEmpty ? [] : [recorded(RecordedEvent.publish, topics: filters)]) + others
    }

    /// All that can keep an event of FROM out of the archive, or out of a search by topic and event.
    private func conditions(of use: RuleActionUse, isEntry: Bool) -> [String] {
        let steps = compiled.plan.steps.map(\.kind)
        let filters = gate ?? state?.settings.filters
        let all = [
            ("WHERE", !isEntry && steps.contains(.condition)),
            // It fails for a payload that is not JSON.
            ("a path into the payload", !steps.contains(.condition) && !compiled.paths.isEmpty),
            ("FOREACH", steps.contains(.element)),
            ("sample", filters?.sample ?? 1 < 1),
            ("on_change", filters?.onChange != nil),
            ("suppress", filters?.suppress != nil),
            ("throttle", filters?.throttle != nil),
            ("state", state != nil && filters?.isOpen != false),
            ("when", use.when != nil),
            (
                "a SELECT without event or topic",
                !isEntry && outputs.map { !$0.contains("event") || !$0.contains("topic") && hasFilter } == true
            ),
        ]
        return all.filter(\.1).map(\.0)
    }

    private var hasFilter: Bool { compiled.topics.contains { $0.event == .messagePublish } }
}
