// swift-tools-version: 6.2
import PackageDescription

// The quick build is SwiftPM's debug configuration. Its flags are here and not in the Makefile, so that `make` and plain
// `swift build` share it. Each batch parses its whole module, so large batches take less time. [ADR-0034]
let quickFlags =
    ["-driver-batch-size-limit", "200", "-index-ignore-system-modules"]
    + (Context.environment["DEBUG_INFO"] == "dwarf" ? [] : ["-Xfrontend", "-gnone"])

// What every Swift target is built with. Release builds drop the dynamic exclusivity checks (they cost 40 % of the
// instructions of an event-loop tick); debug builds keep them.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .treatAllWarnings(as: .error),
    .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)),
    .unsafeFlags(quickFlags, .when(configuration: .debug)),
]

// For the command line and administration: optimising takes four times as long as compiling. [ADR-0034]
let unoptimised =
    settings + [
        .unsafeFlags(["-Onone", "-no-emit-module-separately-wmo"], .when(configuration: .release)),
        // Otherwise a start looks up hundreds of generic types by name, and each scans all conformances in the binary.
        .unsafeFlags(
            ["-Xfrontend", "-disable-concrete-type-metadata-mangled-name-accessors"], .when(configuration: .release)),
    ]

// libraft 0.22.x, unpacked there by scripts/fetch-raft.sh: Debian 12's own is of another line.
let raftFolder = "\(Context.packageDirectory)/.deps/raft"

let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let heap: Target.Dependency = .product(name: "HeapModule", package: "swift-collections")
let log: Target.Dependency = .product(name: "Logging", package: "swift-log")

// The arrows point one way, downwards in this list; `make check-imports` compares them with the sources.
let package = Package(
    name: "sluice",
    products: [
        .executable(name: "sluice", targets: ["sluice"]),
        // The rule language alone, for programs of others: `RuleStatement`.
        .library(name: "RuleEngine", targets: ["RuleEngine"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", .upToNextMinor(from: "1.8.2")),
        .package(url: "https://github.com/apple/swift-asn1", .upToNextMinor(from: "1.7.4")),
        .package(url: "https://github.com/apple/swift-collections", .upToNextMinor(from: "1.6.0")),
        .package(url: "https://github.com/apple/swift-http-types", .upToNextMinor(from: "1.8.0")),
        .package(url: "https://github.com/apple/swift-log", .upToNextMinor(from: "1.16.2")),
        .package(url: "https://github.com/apple/swift-nio", .upToNextMinor(from: "2.101.2")),
        .package(url: "https://github.com/hummingbird-project/hummingbird", .upToNextMinor(from: "2.28.1"), traits: []),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", .upToNextMinor(from: "2.13.0")),
    ],
    targets: [
        // System libraries, each behind a thin C target.
        .systemLibrary(
            name: "CYAML", path: "Sources/System/CYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
        // Without pkg-config: on Debian 13 it adds -isystem, which SwiftPM refuses with a warning.
        .systemLibrary(name: "CCurl", path: "Sources/System/CCurl", providers: [.apt(["libcurl4-openssl-dev"])]),
        .systemLibrary(
            name: "CPCRE2", path: "Sources/System/CPCRE2", pkgConfig: "libpcre2-8", providers: [.apt(["libpcre2-dev"])]),
        .systemLibrary(
            name: "CZlib", path: "Sources/System/CZlib", pkgConfig: "zlib", providers: [.apt(["zlib1g-dev"])]),
        .systemLibrary(
            name: "CZstd", path: "Sources/System/CZstd", pkgConfig: "libzstd", providers: [.apt(["libzstd-dev"])]),
        .systemLibrary(
            name: "CCrypto", path: "Sources/System/CCrypto", pkgConfig: "libcrypto", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(
            name: "CSSL", path: "Sources/System/CSSL", pkgConfig: "libssl", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CPostgreSQL", path: "Sources/System/CPostgreSQL", providers: [.apt(["libpq-dev"])]),
        .systemLibrary(name: "CMariaDB", path: "Sources/System/CMariaDB", providers: [.apt(["libmariadb-dev"])]),
        .systemLibrary(name: "CHiredis", path: "Sources/System/CHiredis", providers: [.apt(["libhiredis-dev"])]),
        .systemLibrary(name: "CKafka", path: "Sources/System/CKafka", providers: [.apt(["librdkafka-dev"])]),
        // bcrypt: libxcrypt's crypt_r.
        .systemLibrary(name: "CCrypt", path: "Sources/System/CCrypt", providers: [.apt(["libcrypt-dev"])]),
        // Unicode normalization of SCRAM passwords.
        .systemLibrary(name: "CUnistring", path: "Sources/System/CUnistring", providers: [.apt(["libunistring-dev"])]),
        .systemLibrary(name: "CRaft", path: "Sources/System/CRaft"),
        .systemLibrary(name: "CLinux", path: "Sources/System/CLinux"),
        .systemLibrary(name: "CBytes", path: "Sources/System/CBytes"),

        // jq programs in a process of their own. Nothing is linked: that process looks for libjq itself.
        .target(name: "CJQ", path: "Sources/System/CJQ"),

        // libprotobuf's .proto compiler, behind a C interface.
        .target(name: "CProtobuf", path: "Sources/System/CProtobuf", linkerSettings: [.linkedLibrary("protobuf")]),

        // The C library's DNS look-ups.
        .target(name: "CResolver", path: "Sources/System/CResolver", linkerSettings: [.linkedLibrary("resolv")]),

        // A start that SIGHUP does not end. Nobody imports it.
        .target(name: "CHangUp", path: "Sources/System/CHangUp"),

        // The switch that turns assertions on.
        .target(name: "CAssertions", path: "Sources/System/CAssertions"),

        // Coroutines for the simulation; no part of the product.
        .target(
            name: "CFibers", path: "Sources/System/CFibers",
            linkerSettings: [
                .unsafeFlags([
                    "-Xlinker", "--wrap=pthread_mutex_lock", "-Xlinker", "--wrap=pthread_cond_wait",
                    "-Xlinker", "--wrap=pthread_create",
                    "-Xlinker", "--wrap=$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF",
                ])
            ]),

        // CRC32C by the processor's instruction where it has one.
        .target(name: "CCRC32C", path: "Sources/System/CCRC32C"),

        .plugin(name: "EmbedDashboard", capability: .buildTool(), exclude: ["embed.sh", "manual.pl"]),

        .target(name: "Assertions", dependencies: ["CAssertions"], swiftSettings: settings),
        .target(name: "DashboardAssets", swiftSettings: settings, plugins: ["EmbedDashboard"]),
        .target(name: "Buffers", dependencies: ["CBytes"], swiftSettings: settings),
        .target(name: "JSONTree", swiftSettings: settings),
        .target(name: "Cryptography", dependencies: ["CCrypto"], swiftSettings: settings),
        .target(name: "TLS", dependencies: ["Buffers", "CSSL"], swiftSettings: settings),
        .target(
            name: "TLSChannel", dependencies: ["TLS", "Buffers", .product(name: "NIOCore", package: "swift-nio")],
            swiftSettings: settings),
        .target(name: "HTTPClient", dependencies: ["Buffers", "CCurl", "CLinux"], swiftSettings: settings),
        .target(name: "Storage", dependencies: ["Buffers", "CCRC32C", "CLinux"], swiftSettings: settings),
        .target(name: "Topics", dependencies: ["Buffers"], swiftSettings: settings),
        .target(
            name: "Consensus", dependencies: ["CRaft", "Storage", "Buffers", "CCRC32C", deque, log],
            swiftSettings: settings, linkerSettings: [.unsafeFlags(["-L\(raftFolder)/lib"]), .linkedLibrary("raft")]),
        .target(
            name: "Cluster",
            dependencies: [
                "Consensus", "TLSChannel", "TLS", "Cryptography", "Topics", "Storage", "Buffers", "CCRC32C",
                "CResolver", deque, log,
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: settings),
        .target(name: "RowQueue", dependencies: ["Storage", "Buffers"], swiftSettings: settings),
        .target(
            name: "Sessions", dependencies: ["RowQueue", "Storage", "Topics", "Buffers", deque], swiftSettings: settings
        ),
        .target(
            name: "Replication",
            dependencies: ["Sessions", "RowQueue", "Cluster", "Consensus", "Storage", "Buffers", deque, log],
            swiftSettings: settings),
        .target(name: "MQTTCodec", dependencies: ["Topics", "Buffers"], swiftSettings: settings),
        .target(
            name: "MQTTClient",
            dependencies: [
                "MQTTCodec", "TLSChannel", "TLS", "Buffers",
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOWebSocket", package: "swift-nio"),
            ],
            swiftSettings: settings),
        .target(
            name: "Bench",
            dependencies: [
                "MQTTClient", "MQTTCodec", "TLS", "Topics", "Buffers",
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: settings),
        .target(name: "ConfigSchema", dependencies: ["CYAML", "JSONTree"], swiftSettings: settings),
        .target(name: "PostgreSQL", dependencies: ["ConfigSchema", "Buffers", "CPostgreSQL"], swiftSettings: settings),
        .target(name: "MySQL", dependencies: ["ConfigSchema", "Buffers", "CMariaDB"], swiftSettings: settings),
        .target(name: "Redis", dependencies: ["ConfigSchema", "TLS", "Buffers", "CHiredis"], swiftSettings: settings),
        .target(name: "EMQXSyntax", dependencies: ["ConfigSchema"], swiftSettings: unoptimised),
        .target(
            name: "RuleEngine",
            dependencies: ["Topics", "Buffers", "CBytes", "CPCRE2", "CZlib", "CCrypto", "CJQ"],
            swiftSettings: settings),
        .target(
            name: "Archive",
            dependencies: [
                "RuleEngine", "HTTPClient", "Cryptography", "Topics", "Buffers", "CZstd", "CZlib", "CUnistring",
            ],
            swiftSettings: settings),
        .target(
            name: "RuleState", dependencies: ["RuleEngine", "RowQueue", "Storage", "Buffers", log],
            swiftSettings: settings),
        .target(
            name: "Dispatcher",
            dependencies: ["RowQueue", "RuleEngine", "ConfigSchema", "Storage", "Buffers", "CLinux", deque, heap, log],
            swiftSettings: settings),
        .target(
            name: "Sinks",
            dependencies: [
                "Dispatcher", "RowQueue", "RuleEngine", "ConfigSchema", "Buffers", "HTTPClient", "Cryptography",
                "CLinux", "CZlib", "Archive", "CZstd", "PostgreSQL", "CKafka", "MQTTClient", "MQTTCodec", "Topics",
                "MySQL", "Redis", "TLS", deque, log,
            ],
            swiftSettings: settings),
        .target(
            name: "Access",
            dependencies: [
                "ConfigSchema", "Cryptography", "Topics", "Buffers", "HTTPClient", "JSONTree", "CCrypt", "CPCRE2", log,
                "CUnistring", "PostgreSQL", "MySQL", "Redis", "RuleEngine", "EMQXSyntax",
                .product(name: "SwiftASN1", package: "swift-asn1"),
            ],
            swiftSettings: settings),
        .target(name: "NodeConfig", dependencies: ["Access", "EMQXSyntax", "ConfigSchema"], swiftSettings: settings),
        .target(
            name: "RuleFiles",
            dependencies: [
                "ConfigSchema", "RuleEngine", "Sinks", "Dispatcher", "RowQueue", "Archive", "Topics", "Buffers",
                "JSONTree", "CZlib", "CProtobuf", "TLS",
            ],
            swiftSettings: settings),
        .target(
            name: "EMQXImport",
            dependencies: [
                "EMQXSyntax", "NodeConfig", "ConfigSchema", "RuleFiles", "Sinks", "RuleEngine", "Access", "JSONTree",
                "Topics", "Cluster", "TLS", "Cryptography", "Buffers", "CZlib",
            ],
            swiftSettings: unoptimised),
        .target(
            name: "Listeners",
            dependencies: [
                "NodeConfig", "Access", "ConfigSchema", "Cryptography", "TLS", "Buffers", "CLinux", "CSSL", log,
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
            ],
            swiftSettings: settings),
        .target(
            name: "Setup",
            dependencies: ["NodeConfig", "Access", "ConfigSchema", "Cryptography", "TLS", "Buffers", "CSSL"],
            swiftSettings: unoptimised),
        .target(
            name: "Broker",
            dependencies: [
                "Buffers", "Topics", "MQTTCodec", "ConfigSchema", "RuleEngine", "Sinks", "Dispatcher", "RowQueue",
                "RuleFiles", "RuleState", "NodeConfig", "Access", "TLS", "Archive",
                "Storage", "Cluster", "Sessions", "Replication", "JSONTree", "Listeners", "CLinux", deque, heap, log,
            ],
            swiftSettings: settings),
        .target(
            name: "Control",
            dependencies: [
                "Archive", "Broker", "Replication", "Cluster", "RuleFiles", "Sinks", "Dispatcher", "RowQueue",
                "RuleEngine", "RuleState", "NodeConfig", "Access",
                "MQTTCodec",
                "ConfigSchema",
                "Topics",
                "JSONTree", "Listeners", "Storage", "TLS", "Buffers", "CLinux", deque, log,
            ],
            swiftSettings: unoptimised),
        .target(
            name: "Management",
            dependencies: [
                "Archive", "Control", "Broker", "NodeConfig", "Access", "RuleFiles", "HTTPClient", "ConfigSchema",
                "JSONTree", log,
                "DashboardAssets", "Listeners", "TLSChannel", "TLS", "Cryptography", "Sinks", "Buffers",
                .product(name: "HummingbirdCore", package: "hummingbird"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "HTTPTypes", package: "swift-http-types"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: unoptimised),
        .executableTarget(
            name: "sluice",
            dependencies: [
                "Archive", "Broker", "Replication", "Cluster", "Control", "Management", "RuleFiles", "RuleEngine",
                "ConfigSchema",
                "Access",
                "Buffers",
                "CHangUp", "JSONTree", "Bench", "MQTTClient", "EMQXImport", "EMQXSyntax", "NodeConfig", "MQTTCodec",
                "Topics", "RowQueue", "Setup",
                log,
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ],
            swiftSettings: unoptimised),

        // What an evaluation costs; `make bench-rules`. No part of the product.
        .executableTarget(
            name: "RuleBench", dependencies: ["RuleEngine", "Topics", "Buffers"], path: "Benchmarks/RuleBench",
            exclude: ["Payloads"], swiftSettings: settings),

        // Every test target depends on these two.
        .target(name: "CSerialTests", path: "Tests/CSerialTests"),
        .target(
            name: "TestSupport", dependencies: ["CSerialTests"], path: "Tests/TestSupport", swiftSettings: settings),
        .testTarget(name: "BuffersTests", dependencies: ["Buffers"], swiftSettings: settings),
        .testTarget(name: "CryptographyTests", dependencies: ["Cryptography"], swiftSettings: settings),
        .testTarget(
            name: "StorageTests", dependencies: ["Storage", "Buffers", "CCRC32C"], swiftSettings: settings),
        .testTarget(
            name: "SessionsTests", dependencies: ["Sessions", "Storage", "Buffers"], swiftSettings: settings),
        .testTarget(
            name: "ConsensusTests", dependencies: ["Consensus", "Storage", "Buffers", log],
            swiftSettings: settings),
        // A simulated network for the real mesh; only for tests.
        .target(
            name: "ClusterSimulation",
            dependencies: ["Cluster", "Buffers", .product(name: "NIOCore", package: "swift-nio")],
            path: "Tests/ClusterSimulation", swiftSettings: settings),
        // Several embedded nodes in one thread, from a seed; `make simulate`.
        .executableTarget(
            name: "Simulation",
            dependencies: [
                "Control", "Broker", "Listeners", "Replication", "Cluster", "ClusterSimulation", "Access", "Storage",
                "MQTTCodec", "Dispatcher", "RowQueue", "NodeConfig", "ConfigSchema", "Buffers", "CFibers", "JSONTree",
                log,
            ], path: "Tests/Simulation", exclude: ["known-failures.txt", "planted-faults.toml"],
            swiftSettings: settings),
        .testTarget(
            name: "ClusterTests",
            dependencies: [
                "Cluster", "ClusterSimulation", "Consensus", "TLSChannel", "TLS", "Buffers", log,
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ],
            swiftSettings: settings),
        .testTarget(name: "TopicsTests", dependencies: ["Topics"], swiftSettings: settings),
        .testTarget(name: "MQTTCodecTests", dependencies: ["MQTTCodec"], swiftSettings: settings),
        .testTarget(
            name: "ConfigSchemaTests", dependencies: ["ConfigSchema", "NodeConfig", "Access"],
            swiftSettings: settings),
        .testTarget(
            name: "RuleEngineTests", dependencies: ["RuleEngine", "Sinks", "Dispatcher", "RowQueue", "CZlib"],
            swiftSettings: settings),
        .testTarget(
            name: "ArchiveTests", dependencies: ["Archive", "HTTPClient", "RuleEngine", "Buffers"],
            swiftSettings: settings),
        .testTarget(
            name: "SinksTests", dependencies: ["Sinks", "Dispatcher", "RowQueue", "HTTPClient", "Storage"],
            swiftSettings: settings),
        .testTarget(
            name: "AccessTests",
            dependencies: ["Access", "NodeConfig", "ConfigSchema", "Buffers", log],
            swiftSettings: settings),
        .testTarget(
            name: "ListenersTests", dependencies: ["Listeners", "NodeConfig", "ConfigSchema"],
            swiftSettings: settings),
        .testTarget(
            name: "RuleFilesTests",
            dependencies: ["RuleFiles", "Access", "EMQXImport", "EMQXSyntax", "NodeConfig", "HTTPClient"],
            swiftSettings: settings
        ),
        .testTarget(
            name: "BrokerTests",
            dependencies: [
                "Broker", "Control", "Cluster", "Consensus", "NodeConfig", "ConfigSchema", "MQTTCodec", "RuleEngine",
                "Sinks",
                "Dispatcher", "RowQueue",
                "Storage", "Listeners", "TLS",
                "Buffers", log,
            ],
            swiftSettings: settings),
    ],
    cxxLanguageStandard: .cxx17
)

// Every Swift file gets the `assert` of the module Assertions, without an import that could be forgotten.
for target in package.targets where target.swiftSettings != nil && target.name != "Assertions" {
    target.dependencies.append("Assertions")
    target.swiftSettings?.append(.unsafeFlags(["-Xfrontend", "-import-module", "-Xfrontend", "Assertions"]))
}

for target in package.targets where target.type == .test { target.dependencies.append("TestSupport") }

// Every edit links the programs again, and lld takes a fraction of the default linker's time.
for target in package.targets where target.type == .executable || target.type == .test {
    target.linkerSettings = [.unsafeFlags(["-use-ld=lld"], .when(configuration: .debug))]
}
