import Logging
import Problems
import RowQueue

/// Derives a sink's connection state and its alarms from the outcomes of its writes. Times are parameters.
struct ReceiverMonitor {
    /// Consecutive failures of one kind.
    private struct Streak {
        private var count = 0
        private var span: ClosedRange<Int64> = 0...0

        mutating func add(_ now: Int64) {
            span = (count == 0 ? now : span.lowerBound)...now
            count += 1
        }

        func lasts(_ time: Int64) -> Bool { count >= 3 && span.upperBound - span.lowerBound >= time }
    }

    /// For so long after a success, the failure of one destination does not make the sink disconnected.
    private static let successMemory: Int64 = 60 * .second
    /// A failure that has taken so long, without a success meanwhile, needs no repetition to count.
    private static let slowFailure: Int64 = 10 * .second
    /// For so long, refusals without a success may be those of one device's rows.
    private static let minDoubt: Int64 = 2 * .second
    private static let undecidedNote = "; the fault may be in the server or in these rows"

    private(set) var connection = QueueHealth.Connection.connecting
    /// Stuck rows and failing destinations.
    private(set) var problems: [QueueHealth.Problem] = []
    /// The cause, while a failure that affects all rows pauses the deliveries.
    private(set) var faultPause: String?
    private var failures = Streak()
    private var refusals = Streak()
    private var silences = Streak()
    private var succeededAt: Int64?

    /// Another node may have a way to the receiver.
    var isUnreachable: Bool { silences.lasts(3 * .second) }

    /// Only a success still counts under the next lease.
    var afterLease: ReceiverMonitor {
        var next = ReceiverMonitor()
        if connection == .connected { next.connection = .connected }
        next.succeededAt = succeededAt
        return next
    }

    mutating func note(
        _ verdict: Verdict, _ report: DeliveryScheduler.Report, hasDestinations: Bool, _ now: Int64, _ logger: Logger
    ) {
        if report.hasDelivered && verdict.fault != nil {
            note(.delivered, DeliveryScheduler.Report(), hasDestinations: hasDestinations, now, logger)
        }
        guard !report.isOwnFault else { return }
        let isSilent = verdict.fault == .noConnection || verdict.fault == .noResponse
        let othersWork =
            hasDestinations && verdict.fault?.concernsAllDestinations != true
            && succeededAt.map { now - $0 < Self.successMemory } == true
        if !isSilent { silences = Streak() } else if !othersWork { silences.add(now) }
        if faultPause != nil, !verdict.isPause { faultPause = nil }
        let isSlow = now - report.startedAt >= Self.slowFailure && succeededAt ?? .min < report.startedAt
        switch verdict {
        case .delivered, .obstructed:
            failures = Streak()
            refusals = Streak()
            succeededAt = now
            set(.connected, logger)
        case .permanent(let reason):
            failures = Streak()
            refusals.add(now)
            // The loss has its own log line.
            if refusals.lasts(.second), !othersWork {
                connection = .disconnected(reason: reason)
            } else {
                set(.connected, logger)
            }
        case .retryable(let reason, _, _):
            failures.add(now)
            guard failures.lasts(0) || report.isBreakerOpen || isSlow, !othersWork else { return }
            set(.disconnected(reason: reason), logger)
        case .paused(let reason, _, let fault) where fault.namesRequest:
            failures.add(now)
            guard failures.lasts(Self.minDoubt) || isSlow, !othersWork else { return }
            pause(reason + (fault.isRefusal ? Self.undecidedNote : ""), logger)
        case .paused(let reason, _, _):
            failures.add(now)
            if !othersWork { pause(reason, logger) }
        }
    }

    private mutating func pause(_ reason: String, _ logger: Logger) {
        if faultPause != reason {
            logger.warning(
                "The action is disconnected and paused until the cause is repaired; its rows are queued.",
                metadata: ["sink.reason": "\(reason)"])
        }
        faultPause = reason
        connection = .disconnected(reason: reason)
    }

    mutating func set(_ state: QueueHealth.Connection, _ logger: Logger) {
        guard state != connection else { return }
        if let reason = state.reason, connection.reason == nil {
            logger.warning("The action is disconnected; its rows are queued.", metadata: ["sink.reason": "\(reason)"])
        } else if state == .connected, connection.reason != nil {
            logger.notice("The action is connected again.")
        }
        connection = state
    }

    /// Finds the rows and destinations that keep failing while the sink works.
    mutating func review(_ scheduler: DeliveryScheduler?, _ now: Int64, _ logger: Logger) {
        var stuck: [Delivery] = []
        var failing: [UInt64: Delivery] = [:]
        for delivery in scheduler?.attempted ?? [] where connection.reason == nil {
            guard let scheduler, let destination = scheduler.destinations.find(delivery.destination) else { continue }
            if delivery.isStuck(now) {
                stuck.append(delivery)
            } else if scheduler.destinations.areSeveral, let since = destination.failure?.since,
                !destination.breaker.isClosed
                    || destination.breaker.failures >= 3
                        && now - since >= 5 * .second
            {
                failing[destination.key] = failing[destination.key] ?? delivery
            }
        }
        let found = [Self.problem(stuck: stuck), Self.problem(failing: Array(failing.values))].compactMap {
            $0
        }
        for problem in found where !problems.contains(where: { $0.kind == problem.kind }) {
            logger.warning(
                "Some rows keep failing while others are delivered.", metadata: ["sink.reason": "\(problem.message)"])
        }
        problems = found
    }

    private static func problem(stuck: [Delivery]) -> QueueHealth.Problem? {
        guard let first = stuck.first else { return nil }
        let effect =
            first.record.isObstructed
            ? ", and later rows of the same order key and target wait"
            : (first.record.strikes > 0 ? " while others are delivered" : "")
                + ", and later rows of the same order key wait for the retries"
        return QueueHealth.Problem(
            Alarms.actions.rowStuck,
            (
                count: stuck.count, reason: reason(of: first), deliveryID: first.batch.id.text,
                effect: effect
            ),
            flag: "stuck row")
    }

    private static func problem(failing: [Delivery]) -> QueueHealth.Problem? {
        guard let first = failing.min(by: { $0.queuedAt < $1.queuedAt }) else { return nil }
        return QueueHealth.Problem(
            Alarms.actions.destinationFailing,
            (count: failing.count, reason: reason(of: first), deliveryID: first.batch.id.text),
            flag: "failing destination")
    }

    private static func reason(of delivery: Delivery) -> String {
        delivery.record.verdict?.reason ?? "no reason"
    }
}
