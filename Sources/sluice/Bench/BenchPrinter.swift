import Bench
import JSONTree
import MQTTClient

/// A run's final report as text or JSON.
struct BenchPrinter {
    let report: BenchReport
    let url: String

    private static let percentiles = [("p50", 50.0), ("p90", 90), ("p99", 99), ("p99.9", 99.9)]

    var text: String {
        let clients = report.connections
        var rows = [
            ("broker", url),
            (
                "connections",
                "\(clients.established) of \(clients.requested) \(pace(clients.established, clients.elapsed))"
            ),
            ("", "\(clients.failed) failed, \(clients.dropped) dropped"),
            ("connect time", summary(clients.latency)),
        ]
        if let sent = report.publishing { rows += self.rows(sent) }
        if let received = report.receiving { rows += self.rows(received) }
        if report.publishing != nil || report.receiving != nil {
            rows.append(("generator", "\((cpuShare * 100).fixedPoint(0)) % of one core"))
        }
        return rows.filter { !$0.1.isEmpty }.map { $0.padded(to: 14) + $1 + "\n" }
            .joined()
    }

    private func rows(_ sent: BenchReport.Publishing) -> [(String, String)] {
        let answers =
            "\(sent.acknowledged) acknowledged, \(sent.rejected) rejected, \(sent.unacknowledged) unacknowledged"
        return [
            ("published", "\(sent.sent) \(pace(sent.sent, sent.elapsed, bytes: sent.bytes))"),
            ("", sent.acknowledged + sent.rejected + sent.unacknowledged > 0 ? answers : ""),
            ("", sent.unsent > 0 ? "\(sent.unsent) more were due but not sent: the set rate was not reached" : ""),
            (
                "",
                sent.unconfirmedPublishers > 0
                    ? "\(sent.unconfirmedPublishers) clients' last messages may be unread: raise --drain-timeout" : ""
            ),
            ("ack latency", summary(sent.latency)),
        ]
    }

    private func rows(_ got: BenchReport.Receiving) -> [(String, String)] {
        var delivery = got.lost.map { "\($0) lost" + (got.expected.map { " of \($0)" } ?? " in gaps") } ?? "not checked"
        if got.hasStamps {
            delivery += ", \(got.duplicated) duplicated" + (got.isOrdered ? ", \(got.reordered) reordered" : "")
        }
        return [
            ("received", "\(got.received) \(pace(got.received, got.elapsed, bytes: got.bytes))"),
            ("delivery", delivery),
            ("", got.unstamped > 0 ? "\(got.unstamped) without a stamp were only counted" : ""),
            ("", got.foreign > 0 ? "\(got.foreign) were retained or from another run" : ""),
            ("", got.unchecked > 0 ? "\(got.unchecked) were not checked: too many gaps or streams" : ""),
            ("latency", summary(got.latency)),
        ]
    }

    private func pace(_ count: Int, _ time: Nanoseconds, bytes: Int? = nil) -> String {
        "in \((Double(time) / 1e9).fixedPoint(2)) s, \(perSecond(count, time).fixedPoint(0))/s"
            + (bytes.map { ", \((perSecond($0, time) / 1e6).fixedPoint(2)) MB/s" } ?? "")
    }

    private func summary(_ latency: Histogram) -> String {
        guard latency.count > 0 else { return "" }
        let values = Self.percentiles.map { ($0, latency.percentile($1)) } + [("max", latency.maximum)]
        return values.map { "\($0) \((Double($1) / 1e6).fixedPoint(2))" }.joined(separator: "  ") + " ms"
    }

    private var cpuShare: Double { perSecond(report.cpuTime, report.elapsed) / 1e9 }

    var json: String {
        let clients = report.connections
        var connections = members(clients.established, clients.elapsed, clients.latency)
        connections["requested"] = .integer(clients.requested)
        connections["established"] = .integer(clients.established)
        connections["failed"] = .integer(clients.failed)
        connections["dropped"] = .integer(clients.dropped)
        var all: [String: JSONValue] = [
            "broker": .string(url), "ok": .boolean(report.errors.isEmpty), "connections": .object(connections),
            "errors": .array(report.errors.map(JSONValue.string)),
            "generator_cpu_seconds": .number(Double(report.cpuTime) / 1e9),
        ]
        if let sent = report.publishing {
            all["published"] = object(
                members(sent.sent, sent.elapsed, sent.latency),
                counts: [
                    "messages": sent.sent, "bytes": sent.bytes, "acknowledged": sent.acknowledged,
                    "rejected": sent.rejected, "unacknowledged": sent.unacknowledged, "unsent": sent.unsent,
                    "unconfirmed_publishers": sent.unconfirmedPublishers,
                ])
        }
        if let got = report.receiving {
            let duplicated = got.hasStamps ? got.duplicated : nil
            let reordered = got.hasStamps && got.isOrdered ? got.reordered : nil
            all["received"] = object(
                members(got.received, got.elapsed, got.latency),
                counts: [
                    "messages": got.received, "bytes": got.bytes, "expected": got.expected, "lost": got.lost,
                    "duplicated": duplicated, "reordered": reordered, "unstamped": got.unstamped,
                    "foreign": got.foreign, "unchecked": got.unchecked,
                ])
        }
        return String(decoding: JSONValue.object(all).encoded(pretty: true), as: UTF8.self) + "\n"
    }

    private func object(_ members: [String: JSONValue], counts: [String: Int?]) -> JSONValue {
        .object(members.merging(counts.mapValues { $0.map(JSONValue.integer) ?? .null }) { $1 })
    }

    private func members(_ count: Int, _ time: Nanoseconds, _ latency: Histogram) -> [String: JSONValue] {
        var values = ["max": JSONValue.integer(latency.maximum / 1000)]
        for (name, percent) in Self.percentiles { values[name] = .integer(latency.percentile(percent) / 1000) }
        return [
            "seconds": .number(Double(time) / 1e9), "per_second": .number(perSecond(count, time)),
            "latency_us": latency.count > 0 ? .object(values) : .null,
        ]
    }
}

/// The live line, with the rates since the previous one.
struct BenchProgress {
    private var previous = (time: Nanoseconds(0), sent: 0, received: 0)

    mutating func text(_ report: BenchReport) -> String {
        let clients = report.connections
        let (sent, received) = (report.publishing?.sent ?? 0, report.receiving?.received ?? 0)
        let time = report.elapsed - previous.time
        var parts = ["\(clients.established - clients.dropped)/\(clients.requested) connected"]
        if clients.failed > 0 { parts.append("\(clients.failed) failed") }
        if sent > 0 { parts.append("\(sent) out (\(Int(perSecond(sent - previous.sent, time)))/s)") }
        if received > 0 { parts.append("\(received) in (\(Int(perSecond(received - previous.received, time)))/s)") }
        previous = (report.elapsed, sent, received)
        return parts.joined(separator: ", ")
    }
}

private func perSecond(_ count: Int, _ time: Nanoseconds) -> Double {
    time > 0 ? Double(count) * 1e9 / Double(time) : 0
}
