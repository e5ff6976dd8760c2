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

// For code that runs only at load or for an operator: optimising takes four times as long as compiling. [ADR-0034]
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
let nioCore: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let nioHTTP: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let nioPosix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")

/// The last component of `path`, which is the name of the target there.
func name(_ path: String) -> String { String(path.reversed().prefix { $0 != "/" }.reversed()) }

/// A Swift module in a folder of Sources.
func module(
    _ folder: String, _ dependencies: [Target.Dependency], _ swiftSettings: [SwiftSetting] = settings,
    linking: [LinkerSetting]? = nil, plugins: [Target.PluginUsage]? = nil
) -> Target {
    .target(
        name: name(folder), dependencies: dependencies, path: "Sources/\(folder)", swiftSettings: swiftSettings,
        linkerSettings: linking, plugins: plugins)
}

func program(
    _ path: String, _ dependencies: [Target.Dependency], _ swiftSettings: [SwiftSetting] = settings,
    exclude: [String] = []
) -> Target {
    .executableTarget(
        name: name(path), dependencies: dependencies, path: path, exclude: exclude, swiftSettings: swiftSettings)
}

/// A module that only tests use.
func helper(_ path: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(name: name(path), dependencies: dependencies, path: path, swiftSettings: settings)
}

// SwiftPM looks for tests in the index, so a build without an index names the place for theirs.
let testIndex =
    Context.environment["SLUICE_TEST_INDEX"].map { [SwiftSetting.unsafeFlags(["-index-store-path", $0])] } ?? []

func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .testTarget(name: name, dependencies: dependencies + ["TestSupport"], swiftSettings: settings + testIndex)
}

/// The headers of a system library.
func library(_ name: String, pkgConfig: String? = nil, apt: String? = nil) -> Target {
    .systemLibrary(
        name: name, path: "Sources/Base/System/\(name)", pkgConfig: pkgConfig, providers: apt.map { [.apt([$0])] })
}

/// C or C++ code of this project.
func cTarget(_ name: String, linking: [LinkerSetting]? = nil) -> Target {
    .target(name: name, path: "Sources/Base/System/\(name)", linkerSettings: linking)
}

// The groups are the folders of Sources; docs/ARCHITECTURE.md has their diagram. A module imports only what its list
// names, which `make check-imports` checks.

let commandLine = [
    program(
        "Sources/sluice",
        [
            "Access", "AccessBackends", "Archive", "Bench", "Broker", "Buffers", "ConfigSchema", "Control",
            "EMQXImport", "EMQXSyntax", "History", "JSONTree", "MQTTClient", "MQTTCodec", "Management", "Membership",
            "Mesh", "Migrations", "NodeConfig", "OfflineRules", "Problems", "Replication", "RowQueue", "RuleEngine",
            "RuleFiles",
            "RuleTools", "Setup", "Topics", "CCrypto", "CHangUp", "CLinux", log,
            .product(name: "ArgumentParser", package: "swift-argument-parser"),
            .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            .product(name: "UnixSignals", package: "swift-service-lifecycle"),
        ], unoptimised)
]

let migrations = [
    module(
        "Migrations",
        ["Broker", "Buffers", "Consensus", "Replication", "Sessions", "Storage", "Topics", log])
]

let admin = [
    module(
        "Admin/Management",
        [
            "Access", "Archive", "Broker", "Buffers", "Compression", "ConfigSchema", "Control", "Cryptography",
            "DashboardAssets", "HTTPClient", "History", "JSONTree", "Listeners", "NodeConfig", "RuleFiles", "TLS",
            "TLSChannel", log, nioCore, nioHTTP, nioPosix, .product(name: "HTTPTypes", package: "swift-http-types"),
            .product(name: "HummingbirdCore", package: "hummingbird"),
        ], unoptimised),
    module(
        "Admin/History",
        [
            "Archive", "Broker", "Buffers", "ConfigSchema", "Control", "Dispatcher", "JSONTree", "MQTTCodec",
            "Membership", "Mesh", "OfflineRules", "Problems", "RowQueue", "RuleEngine", "RuleFiles", "RuleSets",
            "RuleState",
            "RuleTools", "Sinks", "Storage", "Streams", "Topics", "Windows", log,
        ], unoptimised),
    module(
        "Admin/Streams",
        ["Access", "Archive", "Broker", "Buffers", "ConfigSchema", "JSONTree", "MQTTCodec", "Topics", log]),
    module(
        "Admin/Control",
        [
            "Access", "AccessBackends", "Archive", "Broker", "Buffers", "ConfigSchema", "Dispatcher", "JSONTree",
            "MQTTCodec", "Membership", "Mesh", "NodeConfig", "Problems", "Replication", "RowQueue", "RuleEngine",
            "RuleFiles", "RuleSets", "RuleState", "RuleTools", "Sinks", "Storage", "TLS", "Topics", "Windows", "CLinux",
            deque, log,
        ], unoptimised),
    module(
        "Admin/RuleSets",
        [
            "Archive", "Broker", "Buffers", "ConfigSchema", "Dispatcher", "JSONTree", "NodeConfig", "RowQueue",
            "RuleEngine",
            "RuleFiles", "RuleState", "Sinks", "Windows", log,
        ], unoptimised),
    module(
        "Admin/RuleTools",
        [
            "Archive", "Buffers", "ConfigSchema", "Dispatcher", "JSONTree", "OfflineRules", "RowQueue", "RuleEngine",
            "RuleFiles", "Sinks", "TableFiles", "Topics", "Windows",
        ], unoptimised),
    module("Admin/OfflineRules", ["Archive", "Buffers", "RuleEngine", "Topics", "Windows", "CZlib"]),
    module(
        "Admin/Setup",
        ["Access", "AccessBackends", "Buffers", "ConfigSchema", "Cryptography", "NodeConfig", "TLS", "CSSL"],
        unoptimised),
    module(
        "Admin/EMQXImport",
        [
            "Access", "AccessBackends", "Buffers", "Compression", "ConfigSchema", "Cryptography", "EMQXSyntax",
            "JSONTree", "Membership", "Mesh", "NodeConfig", "RuleEngine", "RuleFiles", "Sinks", "TLS", "Topics",
        ], unoptimised),
    module("Admin/Bench", ["Buffers", "MQTTClient", "MQTTCodec", "TLS", "Topics", nioCore, nioPosix]),
    module("Admin/DashboardAssets", [], plugins: ["EmbedDashboard"]),
    .plugin(name: "EmbedDashboard", capability: .buildTool(), exclude: ["embed.sh", "manual.pl"]),
]

let config = [
    module(
        "Config/RuleFiles",
        [
            "Archive", "Buffers", "Compression", "ConfigSchema", "Dispatcher", "JSONTree", "RowQueue", "RuleEngine",
            "Sinks", "TLS", "TableFiles", "Topics", "Windows", "CProtobuf",
        ], unoptimised),
    module("Config/TableFiles", ["Buffers", "ConfigSchema", "RuleEngine"]),
    module("Config/NodeConfig", ["Access", "ConfigSchema", "EMQXSyntax"], unoptimised),
    module("Config/EMQXSyntax", ["ConfigSchema"], unoptimised),
    module("Config/ConfigSchema", ["Buffers", "JSONTree", "CYAML"]),
]

let broker = [
    module(
        "Broker",
        [
            "Access", "Buffers", "ConfigSchema", "Dispatcher", "JSONTree", "Listeners", "MQTTCodec", "Membership",
            "Mesh", "NodeConfig", "Problems", "Replication", "RowQueue", "RuleEngine", "RuleState", "Sessions",
            "Storage", "TLS", "Topics", "Windows", deque, heap, log,
        ])
]

let mqtt = [
    module(
        "MQTT/Listeners",
        [
            "Access", "Buffers", "ConfigSchema", "Cryptography", "NodeConfig", "TLS", "CLinux", log, nioCore, nioHTTP,
            .product(name: "NIOEmbedded", package: "swift-nio"),
        ]),
    module(
        "MQTT/AccessBackends",
        [
            "Access", "Buffers", "ConfigSchema", "HTTPClient", "JSONTree", "MySQL", "PostgreSQL", "Redis", "RuleEngine",
            "SQLSyntax", log,
        ]),
    module(
        "MQTT/Access",
        [
            "Buffers", "ConfigSchema", "Cryptography", "EMQXSyntax", "JSONTree", "Topics", "CCrypt", "CPCRE2",
            "CUnistring", log,
        ]),
    module("MQTT/MQTTCodec", ["Buffers", "Topics"]),
    module("MQTT/Topics", ["Buffers"]),
]

let ruleEngine = [module("RuleEngine", ["Buffers", "Compression", "Topics", "CBytes", "CCrypto", "CJQ", "CPCRE2"])]

let state = [
    module("State/RuleState", ["Buffers", "RowQueue", "RuleEngine", "Storage", "Windows", log]),
    module("State/Windows", ["Buffers", "RuleEngine", "Topics"]),
]

let sinks = [
    module(
        "Sinks",
        [
            "Archive", "Buffers", "Compression", "ConfigSchema", "Cryptography", "Dispatcher", "HTTPClient",
            "MQTTClient", "MQTTCodec", "MySQL", "PostgreSQL", "Problems", "Redis", "RowQueue", "RuleEngine",
            "SQLSyntax", "TLS", "Topics", "CKafka", "CLinux", "CZstd", deque, log,
        ])
]

let delivery = [
    module(
        "Delivery/Dispatcher",
        [
            "Buffers", "ConfigSchema", "MQTTCodec", "Problems", "RowQueue", "RuleEngine", "Storage", "Windows",
            "CLinux", deque, heap, log,
        ]),
    module(
        "Delivery/Archive",
        ["Buffers", "Cryptography", "HTTPClient", "RowQueue", "RuleEngine", "Topics", "CUnistring", "CZlib", "CZstd"]),
    module("Delivery/RowQueue", ["Buffers", "Problems", "Storage"]),
]

let clients = [
    module("Clients/HTTPClient", ["Buffers", "CCurl", "CLinux"]),
    module(
        "Clients/MQTTClient",
        [
            "Buffers", "MQTTCodec", "TLS", "TLSChannel", nioCore, nioHTTP, nioPosix,
            .product(name: "NIOWebSocket", package: "swift-nio"),
        ]),
    module("Clients/PostgreSQL", ["Buffers", "ConfigSchema", "CPostgreSQL"]),
    module("Clients/MySQL", ["Buffers", "ConfigSchema", "CMariaDB"]),
    module("Clients/Redis", ["Buffers", "ConfigSchema", "TLS", "CHiredis"]),
    module("Clients/SQLSyntax", []),
]

let cluster = [
    module(
        "Cluster/Replication",
        ["Buffers", "Consensus", "Membership", "Mesh", "RowQueue", "Sessions", "Storage", deque, log]),
    module("Cluster/Sessions", ["Buffers", "RowQueue", "Storage", "Topics", deque]),
    module(
        "Cluster/Membership", ["Buffers", "Consensus", "Cryptography", "Mesh", "Storage", "CCRC32C", "CResolver", log]),
    module(
        "Cluster/Mesh",
        ["Buffers", "Consensus", "Cryptography", "TLS", "TLSChannel", "Topics", deque, log, nioCore, nioPosix]),
    module(
        "Cluster/Consensus", ["Buffers", "Storage", "CCRC32C", "CRaft", deque, log],
        linking: [.unsafeFlags(["-L\(raftFolder)/lib"]), .linkedLibrary("raft")]),
]

let base = [
    module("Base/Problems", ["Buffers"], unoptimised),
    module("Base/Storage", ["Buffers", "CCRC32C"]),
    module("Base/TLSChannel", ["Buffers", "TLS", nioCore]),
    module("Base/TLS", ["Buffers", "CSSL"]),
    module("Base/Cryptography", ["CCrypto"]),
    module("Base/Compression", ["Buffers", "CZlib"]),
    module("Base/JSONTree", []),
    module("Base/Buffers", ["CBytes"]),
    module("Base/Assertions", ["CAssertions"]),
]

let system = [
    library("CYAML", pkgConfig: "yaml-0.1", apt: "libyaml-dev"),
    // Without pkg-config: on Debian 13 it adds -isystem, which SwiftPM refuses with a warning.
    library("CCurl", apt: "libcurl4-openssl-dev"),
    library("CPCRE2", pkgConfig: "libpcre2-8", apt: "libpcre2-dev"),
    library("CZlib", pkgConfig: "zlib", apt: "zlib1g-dev"),
    library("CZstd", pkgConfig: "libzstd", apt: "libzstd-dev"),
    library("CCrypto", pkgConfig: "libcrypto", apt: "libssl-dev"),
    library("CSSL", pkgConfig: "libssl", apt: "libssl-dev"),
    library("CPostgreSQL", apt: "libpq-dev"),
    library("CMariaDB", apt: "libmariadb-dev"),
    library("CHiredis", apt: "libhiredis-dev"),
    library("CKafka", apt: "librdkafka-dev"),
    // bcrypt: libxcrypt's crypt_r.
    library("CCrypt", apt: "libcrypt-dev"),
    // Unicode normalization of SCRAM passwords.
    library("CUnistring", apt: "libunistring-dev"),
    library("CRaft"),
    library("CLinux"),
    library("CBytes"),
    // jq programs in a process of their own. Nothing is linked: that process looks for libjq itself.
    cTarget("CJQ"),
    // libprotobuf's .proto compiler, behind a C interface.
    cTarget("CProtobuf", linking: [.linkedLibrary("protobuf")]),
    // The C library's DNS look-ups.
    cTarget("CResolver", linking: [.linkedLibrary("resolv")]),
    // A start that SIGHUP does not end. Nobody imports it.
    cTarget("CHangUp"),
    // The switch that turns assertions on.
    cTarget("CAssertions"),
    // CRC32C by the processor's instruction where it has one.
    cTarget("CCRC32C"),
    // Coroutines for the simulation; no part of the product.
    cTarget(
        "CFibers",
        linking: [
            .unsafeFlags([
                "-Xlinker", "--wrap=pthread_mutex_lock", "-Xlinker", "--wrap=pthread_cond_wait",
                "-Xlinker", "--wrap=pthread_create",
                "-Xlinker", "--wrap=$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF",
            ])
        ]),
]

let testsAndBenchmarks = [
    // What an evaluation costs; `make bench-rules`.
    program("Benchmarks/RuleBench", ["Buffers", "RuleEngine", "Topics"], exclude: ["Payloads"]),
    // Several embedded nodes in one thread, from a seed; `make simulate`.
    program(
        "Tests/Simulation",
        [
            "Access", "AccessBackends", "Broker", "Buffers", "ClusterSimulation", "ConfigSchema", "Control",
            "Dispatcher", "History", "JSONTree", "Listeners", "MQTTCodec", "Membership", "Mesh", "NodeConfig",
            "Problems", "Replication", "RowQueue", "RuleSets", "Storage", "CFibers", log,
        ], exclude: ["known-failures.txt", "planted-faults.toml"]),
    // A simulated network for the real mesh.
    helper("Tests/ClusterSimulation", ["Buffers", "Mesh", nioCore]),
    helper("Tests/TestSupport", ["CSerialTests"]),
    .target(name: "CSerialTests", path: "Tests/CSerialTests"),
    tests("AccessTests", ["Access", "AccessBackends", "Buffers", "ConfigSchema", "JSONTree", log]),
    tests(
        "ArchiveTests",
        ["Archive", "Broker", "Buffers", "HTTPClient", "RowQueue", "RuleEngine", "Streams", "Topics", log]),
    tests(
        "BrokerTests",
        [
            "Access", "Archive", "Broker", "Buffers", "ConfigSchema", "Consensus", "Control", "History", "JSONTree",
            "Listeners", "MQTTCodec", "Membership", "Mesh", "NodeConfig", "Problems", "Replication", "RowQueue",
            "RuleEngine", "Storage", "TLS", log,
        ]),
    tests("BuffersTests", ["Buffers"]),
    tests(
        "ClusterTests",
        [
            "Buffers", "ClusterSimulation", "Consensus", "Membership", "Mesh", "TLS", "TLSChannel", "Topics", log,
            nioCore, nioPosix,
        ]),
    tests("CompressionTests", ["Buffers", "Compression"]),
    tests("ConfigSchemaTests", ["AccessBackends", "ConfigSchema", "NodeConfig"]),
    tests("ConsensusTests", ["Buffers", "Consensus", "Migrations", "Storage"]),
    tests("CryptographyTests", ["Cryptography"]),
    tests("ListenersTests", ["Buffers", "ConfigSchema", "Listeners", "NodeConfig", "TLS"]),
    tests("MQTTCodecTests", ["Buffers", "MQTTCodec"]),
    tests("ProblemsTests", ["Problems"]),
    tests("RowQueueTests", ["Buffers", "RowQueue", "Storage"]),
    tests("RuleEngineTests", ["Buffers", "Dispatcher", "RowQueue", "RuleEngine", "Sinks", "Windows", "CZlib"]),
    tests(
        "RuleFilesTests",
        [
            "Access", "Archive", "Buffers", "ConfigSchema", "Dispatcher", "EMQXImport", "EMQXSyntax", "HTTPClient",
            "JSONTree", "OfflineRules", "RuleEngine", "RuleFiles", "RuleTools", "Sinks",
        ]),
    tests("SessionsTests", ["Buffers", "RowQueue", "Sessions", "Storage"]),
    tests(
        "SinksTests",
        ["Buffers", "Dispatcher", "HTTPClient", "MQTTClient", "RowQueue", "RuleEngine", "Sinks", "Storage", log]),
    tests("StorageTests", ["Buffers", "Storage", "CCRC32C"]),
    tests("TopicsTests", ["Buffers", "Topics"]),
]

let groups: [[Target]] = [
    commandLine, migrations, admin, config, broker, mqtt, ruleEngine, state, sinks, delivery, clients, cluster, base,
    system,
    testsAndBenchmarks,
]

let package = Package(
    name: "sluice",
    products: [
        .executable(name: "sluice", targets: ["sluice"]),
        // The rule language alone, for programs of others: `RuleStatement`.
        .library(name: "RuleEngine", targets: ["RuleEngine"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", .upToNextMinor(from: "1.8.2")),
        .package(url: "https://github.com/apple/swift-collections", .upToNextMinor(from: "1.6.0")),
        .package(url: "https://github.com/apple/swift-http-types", .upToNextMinor(from: "1.8.0")),
        .package(url: "https://github.com/apple/swift-log", .upToNextMinor(from: "1.16.2")),
        .package(url: "https://github.com/apple/swift-nio", .upToNextMinor(from: "2.101.2")),
        .package(url: "https://github.com/hummingbird-project/hummingbird", .upToNextMinor(from: "2.28.1"), traits: []),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", .upToNextMinor(from: "2.13.0")),
    ],
    targets: groups.flatMap { $0 },
    cxxLanguageStandard: .cxx17
)

// Every Swift file gets the `assert` of the module Assertions, without an import that could be forgotten.
for target in package.targets where target.swiftSettings != nil && target.name != "Assertions" {
    target.dependencies.append("Assertions")
    target.swiftSettings?.append(.unsafeFlags(["-Xfrontend", "-import-module", "-Xfrontend", "Assertions"]))
}

// Every edit links the programs again, and lld takes a fraction of the default linker's time.
for target in package.targets where target.type == .executable || target.type == .test {
    target.linkerSettings = [.unsafeFlags(["-use-ld=lld"], .when(configuration: .debug))]
}
