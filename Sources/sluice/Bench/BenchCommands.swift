import ArgumentParser
import Bench

/// `-h` is the host, as in `mqttx bench`, so help has only its long name.
struct BenchCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench", abstract: "Load-test any MQTT broker.",
        discussion:
            "Ctrl-C prints the report. The exit code is 1 if a connection fails or a QoS 1 or 2 message is lost.",
        subcommands: [Conn.self, Pub.self, Sub.self, Roundtrip.self], helpNames: .long)

    struct Conn: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "conn", abstract: "Open connections and hold them.")

        @OptionGroup var common: BenchArguments

        func run() throws {
            var options = try common.options()
            options.connections = common.count
            try common.execute(options)
        }
    }

    struct Pub: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "pub", abstract: "Publish from many clients.")

        @OptionGroup var common: BenchArguments
        @OptionGroup(title: "Messages") var messages: PublishArguments

        func run() throws { try common.execute(messages.options(common)) }
    }

    struct Sub: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "sub", abstract: "Subscribe with many clients, and check the messages of `sluice bench pub`.",
            discussion: "Losses before the first or after the last message received from a publisher cannot be seen.")

        @OptionGroup var common: BenchArguments
        @Option(name: .shortAndLong, parsing: .upToNextOption, help: "Topic filters, with %i, %c and %u.")
        var topic = ["bench/%i"]
        @Option(name: .shortAndLong, help: "0, 1 or 2.") var qos = 0
        @Option(name: [.customShort("L"), .long], help: "Stop after this many messages in total; 0 for no limit.")
        var limit = 0
        @Option(help: "Seconds to wait for the next missing message of a shared subscription at the end of the run.")
        var drainTimeout = 5.0

        func run() throws {
            var options = try common.options(limit: limit)
            options.drainTimeout = try BenchArguments.nanoseconds(
                "--drain-timeout", drainTimeout, unit: 1e9, max: 86400)
            options.subscribers = try BenchArguments.subscribers(common.count, topic, qos: qos, client: options.client)
            try common.execute(options)
        }
    }

    struct Roundtrip: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "roundtrip", abstract: "Publish and subscribe, and account for every message.",
            discussion: "Runs for 10 seconds unless --duration or --limit is given.")

        @OptionGroup var common: BenchArguments
        @OptionGroup(title: "Messages") var messages: PublishArguments
        @Option(help: "The number of subscribers. Default: --count, the number of publishers.") var subscribers: Int?
        @Option(help: "The subscribers' topic filter, with %i, %c and %u. Default: --topic.") var filter: String?

        func run() throws {
            var options = try messages.options(common)
            let count = subscribers ?? common.count
            try BenchArguments.check("--subscribers", count, in: 1...BenchArguments.maxClients)
            options.subscribers = try BenchArguments.subscribers(
                count, [filter ?? messages.topic], qos: messages.qos, client: options.client)
            if options.duration == nil, options.limit == nil { options.duration = 10_000_000_000 }
            try common.execute(options)
        }
    }
}
