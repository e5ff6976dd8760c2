// swift-tools-version: 6.2
import PackageDescription

// A package that depends on RuleEngine by version. scripts/check-consumer.sh builds it against a tagged clone.
guard let repository = Context.environment["SLUICE_REPOSITORY"] else {
    fatalError("Set SLUICE_REPOSITORY to the git URL of Sluice, or run `make check-consumer`.")
}

let package = Package(
    name: "Consumer",
    dependencies: [.package(url: repository, from: "0.2.0")],
    targets: [.executableTarget(name: "Consumer", dependencies: [.product(name: "RuleEngine", package: "sluice")])]
)
