import ArgumentParser
import Bench
import Logging
import MQTTClient
import MQTTCodec
import Topics

/// The flags of all `sluice bench` commands. Names and defaults follow `mqttx bench`.
struct BenchArguments: ParsableArguments {
    static let maxClients = 1_000_000

    @Option(name: .shortAndLong, help: "The number of clients.") var count = 1000
    @Option(name: .shortAndLong, help: "Milliseconds between two connection attempts.") var interval = 10.0
    @Option(name: [.short, .long, .customLong("host")], help: "The broker's host.") var hostname = "localhost"
    @Option(name: .shortAndLong, help: "Default: 1883, 8883, 8083 or 8084, by protocol.") var port: Int?
    @Option(
        name: [.customShort("l"), .customLong("protocol")],
        help: .init("mqtt, mqtts, ws or wss.", valueName: "protocol"))
    var scheme = "mqtt"
    @Option(help: "The WebSocket path.") var path = "/mqtt"
    @Option(name: [.customShort("V"), .long], help: "5, 3.1.1 or 3.1.") var mqttVersion = "5"
    @Option(name: [.customShort("I"), .long], help: "The client identifier; %i is the client's number, from 1.")
    var clientId: String?
    @Option(name: .shortAndLong, help: "The user name.") var username: String?
    @Option(name: [.customShort("P"), .long], help: "The password.") var password: String?
    @Option(name: .shortAndLong, help: "The keep alive in seconds; 0 turns it off.") var keepalive = 30
    @Flag(help: "Resume or create persistent sessions. They remain after the run only with --client-id.") var noClean =
        false
    @Option(
        name: [.customLong("se", withSingleDash: true), .long],
        help: "How many seconds a session outlasts its connection, in MQTT 5. Default: 7200 with --no-clean."
    )
    var sessionExpiryInterval: UInt32?
    @Option(help: "A PEM file of trusted authorities. Default: the system's.") var ca: String?
    @Option(help: "The client certificate, in PEM.") var cert: String?
    @Option(help: "The client's private key, in PEM.") var key: String?
    @Flag(help: "Do not verify the broker's certificate.") var insecure = false
    @Option(help: "Seconds to run after all clients have connected. Default: until Ctrl-C.") var duration: Double?
    @Flag(help: "Print the report as JSON.") var json = false

    /// The parser would read mqttx's `-rp 0` as `-r -p 0`.
    func validate() throws {
        let flags = CommandLine.arguments.filter { $0.wholeMatch(of: /-[A-Za-z]{2,}(=.*)?/) != nil }.map {
            $0.prefix { $0 != "=" }
        }
        guard let unknown = flags.first(where: { $0 != "-im" && $0 != "-se" }) else { return }
        throw ValidationError(
            "sluice bench has no flag \(unknown). Short flags cannot be joined; write each with its own dash.")
    }

    func options(limit: Int = 0) throws -> BenchOptions {
        try Self.check("--count", count, in: 1...Self.maxClients)
        try Self.check("--limit", limit, in: 0...1 << 40)
        var options = BenchOptions(endpoint: try endpoint(), client: try client())
        options.connectInterval = try Self.nanoseconds("--interval", interval, unit: 1e6, max: 3_600_000)
        options.duration = try duration.map { try Self.nanoseconds("--duration", $0, unit: 1e9, max: 31_536_000) }
        // Nobody could resume a session with a generated identifier.
        options.removesSessions = clientId == nil && (noClean || sessionExpiryInterval ?? 0 > 0)
        options.limit = limit == 0 ? nil : limit
        return options
    }

    /// Runs the load and prints its report.
    func execute(_ options: BenchOptions) throws {
        let clients = options.connections + (options.publishers?.count ?? 0) + (options.subscribers?.count ?? 0)
        let files = OpenFiles.raiseLimit(Logger(label: "bench"))
        guard clients + 32 <= files else {
            throw Failure(
                "\(clients) connections need \(clients + 32) open files, but the limit is \(files). "
                    + "Raise it (ulimit -n) or lower --count.")
        }
        Interrupt.trap()
        let line = ProgressLine()
        var progress = BenchProgress()
        var report = try BenchRun.run(options, isInterrupted: { Interrupt.isRequested }) { report in
            line.show(progress.text(report))
        }
        line.clear()
        let url = options.endpoint.url + (options.endpoint.scheme.usesWebSocket ? path : "")
        var printer: BenchPrinter { BenchPrinter(report: report, url: url) }
        if !json, report.connections.established > 0 { Console.write(printer.text) }
        if !report.sessions.isEmpty {
            // A second Ctrl-C ends the process.
            let removal = try BenchRun.run(options.removingSessions(of: report.sessions), isInterrupted: { false }) {
                line.show("Removing sessions: \($0.connections.established) of \($0.connections.requested)")
            }
            line.clear()
            report.errors += removal.errors.map { "the run's sessions were not all removed: \($0)" }
        }
        if json { Console.write(printer.json) }
        for error in report.errors { Problems.print(line: "Error: \(error)") }
        if !report.errors.isEmpty { throw ExitCode(1) }
    }

    private func endpoint() throws -> Endpoint {
        guard let scheme = Endpoint.Scheme(rawValue: scheme) else {
            throw ValidationError("--protocol must be mqtt, mqtts, ws or wss.")
        }
        guard scheme.usesTLS || (ca == nil && cert == nil && key == nil && !insecure) else {
            throw ValidationError("--ca, --cert, --key and --insecure need --protocol mqtts or wss.")
        }
        guard (cert == nil) == (key == nil) else { throw ValidationError("--cert and --key must be given together.") }
        guard path.hasPrefix("/") else { throw ValidationError("--path must start with a slash.") }
        var endpoint = Endpoint(scheme: scheme, host: hostname, port: port ?? scheme.defaultPort)
        try Self.check("--port", endpoint.port, in: 1...65535)
        (endpoint.path, endpoint.verifiesServer) = (path, !insecure)
        (endpoint.caFile, endpoint.certificateFile, endpoint.keyFile) = (ca, cert, key)
        return endpoint
    }

    private func client() throws -> ClientOptions {
        let versions: [String: ProtocolVersion] = ["5": .v5, "5.0": .v5, "3.1.1": .v311, "3.1": .v31]
        guard let version = versions[mqttVersion] else {
            throw ValidationError("--mqtt-version must be 5, 3.1.1 or 3.1.")
        }
        try Self.check("--keepalive", keepalive, in: 0...65535)
        for (flag, text) in [("--client-id", clientId), ("--username", username), ("--password", password)] {
            try Self.check("The length of \(flag)", text?.utf8.count ?? 0, in: 0...16384)
        }
        // [MQTT3-3.1.2-22]
        guard password == nil || username != nil || version == .v5 else {
            throw ValidationError("--password needs --username before MQTT 5.")
        }
        var identifier = clientId ?? "bench_\(String(Int.random(in: 0x100000...0xFFFFFF), radix: 16))_%i"
        if !identifier.contains("%i"), count > 1 { identifier += "_%i" }
        var connect = ConnectPacket(
            version: version, clientID: identifier, cleanStart: !noClean, keepAlive: UInt16(keepalive),
            username: username, password: password.map { Array($0.utf8) })
        if version == .v5 { connect.properties.sessionExpiryInterval = sessionExpiryInterval ?? (noClean ? 7200 : nil) }
        return ClientOptions(connect: connect)
    }

    static func subscribers(_ count: Int, _ filters: [String], qos: Int, client: ClientOptions) throws
        -> SubscriberOptions
    {
        for filter in filters {
            let bytes = Array(client.expand(filter, number: count).utf8)
            guard bytes.count <= 65535, bytes.withUnsafeBytes(TopicSyntax.isFilter) else {
                throw ValidationError("'\(filter)' is not a valid topic filter.")
            }
        }
        guard !filters.isEmpty else { throw ValidationError("--topic needs a topic filter.") }
        let options = SubscriberOptions(count: count, filters: filters, qos: try level(qos))
        if let (first, second) = options.overlappingFilters(client: client) {
            throw ValidationError(
                "'\(first)' and '\(second)' overlap, so duplicates cannot be counted. Use one run for each.")
        }
        return options
    }

    static func level(_ qos: Int) throws -> QoS {
        guard let level = UInt8(exactly: qos).flatMap(QoS.init) else {
            throw ValidationError("--qos must be 0, 1 or 2.")
        }
        return level
    }

    static func check(_ flag: String, _ value: Int, in range: ClosedRange<Int>) throws {
        guard range.contains(value) else {
            throw ValidationError("\(flag) must be between \(range.lowerBound) and \(range.upperBound).")
        }
    }

    static func nanoseconds(_ flag: String, _ value: Double, unit: Double, max: Int) throws -> Nanoseconds {
        guard value >= 0, value <= Double(max) else { throw ValidationError("\(flag) must be between 0 and \(max).") }
        return Nanoseconds((value * unit).rounded(.up))
    }
}

/// The flags of `pub` and `roundtrip`.
struct PublishArguments: ParsableArguments {
    @Option(name: .shortAndLong, help: "With %i (client number), %c (client identifier) and %u (username).")
    var topic = "bench/%i"
    @Option(name: .shortAndLong, help: "0, 1 or 2.") var qos = 0
    @Flag(name: .shortAndLong, help: "Set the retain flag.") var retain = false
    @Option(name: .shortAndLong, help: "A payload to send unchanged. It has no stamp, so messages are only counted.")
    var message: String?
    @Option(
        name: [.customShort("S"), .long], help: "The size of the stamped payload, such as 64B or 1KB. Default: 256B.")
    var payloadSize: String?
    @Option(
        name: [.customLong("im", withSingleDash: true), .long],
        help: "Milliseconds between two messages of a client; 0 for as fast as possible.")
    var messageInterval = 1000.0
    @Option(name: [.customShort("L"), .long], help: "Stop after this many messages in total; 0 for no limit.")
    var limit = 0
    @Option(help: "The maximum number of unacknowledged QoS 1 or 2 messages per client.") var inflight = 32
    @Option(help: "Seconds to wait for the next outstanding message at the end of the run.") var drainTimeout = 5.0

    func options(_ common: BenchArguments) throws -> BenchOptions {
        var options = try common.options(limit: limit)
        let name = Array(options.client.expand(topic, number: common.count).utf8)
        guard name.count <= 65535, name.withUnsafeBytes(TopicSyntax.isName) else {
            throw ValidationError("'\(topic)' is not a valid topic name: it must not be empty or have wildcards.")
        }
        try BenchArguments.check("--inflight", inflight, in: 1...65535)
        var publishers = PublisherOptions(count: common.count, topic: topic, qos: try BenchArguments.level(qos))
        (publishers.payload, publishers.retain, publishers.maxInflight) = (try payload(), retain, inflight)
        publishers.interval = try BenchArguments.nanoseconds("-im", messageInterval, unit: 1e6, max: 86_400_000)
        guard publishers.interval == 0 || publishers.interval >= 1000 else {
            throw ValidationError("-im must be 0 or at least 0.001.")
        }
        options.drainTimeout = try BenchArguments.nanoseconds("--drain-timeout", drainTimeout, unit: 1e9, max: 86400)
        options.publishers = publishers
        return options
    }

    private func payload() throws -> PublisherOptions.Payload {
        if let message {
            guard payloadSize == nil else { throw ValidationError("Give either --message or --payload-size.") }
            return .literal(Array(message.utf8))
        }
        let text = (payloadSize ?? "256").uppercased()
        let digits = text.prefix { $0.isNumber || $0 == "." }
        let units: [Substring: Double] = ["": 1, "B": 1, "KB": 1024, "KIB": 1024, "MB": 1_048_576, "MIB": 1_048_576]
        guard let number = Double(digits), let unit = units[text.dropFirst(digits.count)],
            number * unit <= 255 * 1_048_576
        else { throw ValidationError("--payload-size must be a size such as 64B, 1KB or 2MB, up to 255MB.") }
        return .generated(size: Int(number * unit))
    }
}
