extension CoverageGap {
    private static let maxListedTopics = 10

    /// Without a full stop.
    /// - Parameter time: shows milliseconds since 1970.
    package func sentence(time: (Int64) -> String) -> String {
        let name = archive ?? ""
        let place = nodes.map { " on \($0.joined(separator: ", "))" } ?? ""
        let when = period(time) + place
        let upTo = "up to \(time(max(1, until ?? 1) - 1))\(place)"
        let rows = count == 1 ? "1 row" : "\(count ?? 0) rows"
        return switch cause {
        case .topicNotRecorded where topic == nil: "only \(subject) on \(recordedList) were archived \(when)\(advice)"
        case .topicNotRecorded:
            "\(subject) on \(topic ?? "") were not archived \(when)"
                + (recorded?.isEmpty == false ? ", only those on \(recordedList)" : "") + advice
        case .topicPartlyRecorded:
            "of the \(subject) on \(topic ?? ""), only those on \(recordedList) were archived \(when)\(advice)"
        case .eventNotRecorded: "\(subject) were not archived \(when)\(advice)"
        case .selective where detail == RecordedEvent.refusals:
            "of the \(subject), the archive \(name) recorded only refusals \(when)"
        case .selective: "the archive \(name) recorded only some \(subject) \(when): its rule has \(detail ?? "")"
        case .notStarted: "nothing was recorded \(when): the archive did not exist yet"
        case .disabled: "the archive \(name) was disabled and recorded nothing \(when)"
        case .removed: "the archive \(name) was removed and recorded nothing \(when)"
        case .cannotRun: "the archive \(name) could not run and recorded nothing \(when)"
        case .forgotten: "what the archive \(name) recorded \(when) is no longer known"
        case .queueFull: "the archive \(name) dropped \(rows) \(when): its buffer was full"
        case .expired: "the archive \(name) dropped \(rows) \(when): they were older than buffer.max_age"
        case .failed: "the archive \(name) could not record \(rows) \(when); see sluice ctl dlq list"
        case .unwritten: "the archive \(name) was removed with \(rows) \(when) unwritten; see sluice ctl dlq list"
        case .stopped: "the archive \(name) lost \(rows) \(when): they were in memory when it stopped"
        case .crashed: "the archive \(name) may have lost rows \(when): its buffer was in memory when the node crashed"
        case .queued:
            "the archive \(name) has \(rows) \(when) still queued, and the queue is not searched"
                + (detail.map { ": \($0)" } ?? "")
        case .retention: "retention has deleted rows of \(name) \(upTo)" + (detail.map { " (\($0))" } ?? "")
        case .deleted:
            "\(count == 1 ? "1 file" : "\(count ?? 0) files") of the archive \(name) with rows \(when) "
                + "\(count == 1 ? "is" : "are") missing: deleted outside Sluice, for example by a bucket's lifecycle rule"
        case .otherBucket: "rows of \(name) \(upTo) were uploaded to another bucket or prefix, which was not searched"
        case .bucketNotSearched: "rows of \(name) \(upTo) are only in object storage, which was not searched"
        case .noArchive: "there is no archive, so nothing was recorded; write `archive: {flow: {}}` into a rule file"
        case .delayed:
            "\(count == 1 ? "1 delayed message is" : "\(count ?? 0) delayed messages are") waiting, and not archived "
                + "until due"
                + (delayed?.first.map { "; the next is \($0.id) on \($0.topic), at \(time($0.dueAt))" } ?? "")
        }
    }

    private func period(_ time: (Int64) -> String) -> String {
        let bounds =
            switch (since, until) {
            case (let since?, let until?): "from \(time(since)) to \(time(until))"
            case (let since?, nil): "since \(time(since))"
            case (nil, let until?): "before \(time(until))"
            case (nil, nil): "so far"
            }
        return periods.map { "in \($0) periods \(bounds)" } ?? bounds
    }

    private var subject: String {
        event ?? RecordedEvent.publish == RecordedEvent.publish ? "messages" : "\(event ?? "") events"
    }

    private var recordedList: String {
        let all = recorded ?? []
        let more = all.count > Self.maxListedTopics ? " and \(all.count - Self.maxListedTopics) more" : ""
        return all.prefix(Self.maxListedTopics).joined(separator: ", ") + more
    }

    /// The key that closes a gap which still lasts.
    private var advice: String {
        guard until == nil else { return "" }
        return switch event {
        case "message.delivered", "message.acked": "; see an archive's `deliveries`"
        case RecordedEvent.publish: "; see an archive's `trigger`"
        default: "; see an archive's `events` and `trigger`"
        }
    }
}
