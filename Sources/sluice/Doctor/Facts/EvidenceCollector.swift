import AccessBackends
import ConfigSchema
import Control
import FoundationEssentials
import Glibc
import Management
import NodeConfig
import Problems

/// Asks the node on this machine about all members. Where it does not answer, its files stand for it.
struct EvidenceCollector: Sendable {
    /// The configuration's absolute path.
    let file: String?
    /// For each step.
    let seconds: Int
    let withSupport: Bool

    /// With links and clocks, since the last measurements of a node that has frozen stay on record for a while.
    private static let areasOfFacts = Area.allCases.filter { $0 != .alarms }
    private static let areasOfHealth: [Area] = [.listeners, .rules, .actions]
    private static let areasOfAlarms: [Area] = [.alarms, .certificates, .rules]
    private static let areasOfCluster: [Area] = [.nodes, .links, .clocks, .versions, .loss]

    private var environment: Environment { InstalledService.environment(ofConfiguration: file) }

    /// Changes the working directory to the configuration's folder, as a node does.
    func collect() -> Evidence {
        // If this fails, so does reading the file, which is then a finding.
        if let file { _ = chdir(URL(fileURLWithPath: file).deletingLastPathComponent().path) }
        let found = BackgroundWork(seconds: seconds) {
            BrokerConfiguration.find(file: file, environment: environment, catalogue: .full).configuration?.node
        }.wait()
        // Reading the files reports why the node cannot be found.
        let node = try? found.get()
        var evidence = Evidence(localNode: node?.name ?? "this node", configurationFile: file)
        if let node {
            ask(dataDirectory: URL(fileURLWithPath: node.dataDirectory).path, &evidence)
        } else if let file, Self.isDenied(file, R_OK) {
            evidence.absence = .denied(path: file)
        } else {
            evidence.absence = .unlocated
        }
        if file.map(InstalledService.isConfigured) == true, let service = SystemdUnit.installed,
            service.configurationFile != nil
        {
            evidence.service = service
            do throws(ControlError) {
                evidence.serviceFailure = try BackgroundWork(seconds: seconds) { ServiceFailure.current() }.wait().get()
            } catch {
                evidence.gaps.append(
                    .init(node: evidence.localNode, areas: [.nodes], reason: "systemd was asked, but \(error.message)"))
            }
        }
        if evidence.activity(of: evidence.localNode) == nil { readFiles(&evidence) }
        return evidence
    }

    private func ask(dataDirectory: String, _ evidence: inout Evidence) {
        let client = ControlClient(.socket(path: AdminSocket.path(dataDirectory: dataDirectory)))
        let requests = (
            BackgroundWork(seconds: seconds) { try client.gather(DoctorOperations.facts, .init(support: withSupport)) },
            BackgroundWork(seconds: seconds) { try client.gather(AlarmOperations.list, .init(activated: true)) },
            BackgroundWork(seconds: seconds) { try client.run(HealthOperations.verdicts, HealthQuery()) },
            BackgroundWork(seconds: seconds) { try client.run(ClusterOperations.status, Empty()) },
            BackgroundWork(seconds: seconds) { try client.run(QueueOperations.list, Empty()) }
        )
        var failures: [(error: ControlError, areas: [Area])] = []
        func answer<Value>(_ request: BackgroundWork<Value>, covering areas: [Area]) -> Value? {
            do throws(ControlError) { return try request.wait().get() } catch { failures.append((error, areas)) }
            return nil
        }
        let facts = answer(requests.0, covering: Self.areasOfFacts)
        let alarms = answer(requests.1, covering: Self.areasOfAlarms)
        evidence.health = answer(requests.2, covering: Self.areasOfHealth)
        evidence.cluster = answer(requests.3, covering: Self.areasOfCluster)
        if failures.count(where: { $0.error.kind == .unreachable }) == 4 {
            evidence.absence = Self.absence(dataDirectory, failures[0].error)
            return
        }
        evidence.queues = answer(requests.4, covering: [.disk])
        // A variable of the node's process may have given it another name.
        let names = evidence.cluster?.nodes?.filter(\.isSelf).map(\.node) ?? evidence.cluster?.runningNodes
        evidence.localNode = names?.first ?? evidence.localNode
        evidence.nodes = facts?.values ?? []
        evidence.alarms = alarms?.values.flatMap { $0 } ?? []
        let local = evidence.localNode
        var gaps = failures.map { Evidence.Gap(node: local, areas: $0.areas, reason: Self.reason($0.error)) }
        for failure in facts?.failures ?? [] {
            gaps.append(.init(node: failure.node, areas: Self.areasOfFacts, reason: Self.reason(failure.error)))
        }
        for failure in alarms?.failures ?? [] {
            gaps.append(.init(node: failure.node, areas: Self.areasOfAlarms, reason: Self.reason(failure.error)))
        }
        for node in evidence.health?.missingNodes ?? [] {
            gaps.append(
                .init(node: node, areas: Self.areasOfHealth, reason: "it did not report its health in a second"))
        }
        evidence.gaps = gaps
    }

    private func readFiles(_ evidence: inout Evidence) {
        let name = evidence.localNode
        let isStopped = if case .stopped = evidence.absence { true } else { false }
        // In a restart loop, the node holds its lock for a moment of each attempt.
        let isProbed = isStopped || evidence.serviceFailure != nil
        let service = isProbed ? evidence.service : nil
        let work = BackgroundWork(seconds: seconds) {
            let facts = try DoctorFacts(
                readingFilesOf: name, configuration: file, environment: environment, withSupport: withSupport)
            let blocked = (isProbed ? facts.installation : nil).map { installation in
                AddressProbe.blocked(among: installation.addresses, for: service).filter {
                    $0.cause != .inUse || isStopped && !DataDirectory.isLocked(installation.dataDirectory)
                }
            }
            let denials = service.flatMap { service in
                facts.installation.map { PermissionProbe.denials($0, to: service) }
            }
            return (facts: facts, blocked: blocked, denials: denials)
        }
        do throws(ControlError) {
            var found = try work.wait().get()
            found.facts.node = name
            evidence.nodes.append(found.facts)
            evidence.blockedAddresses = found.blocked
            evidence.denials = found.denials ?? .init()
        } catch {
            evidence.gaps.append(
                .init(node: name, areas: Area.allCases, reason: "its files could not be read: \(error.message)"))
        }
    }

    private static func absence(_ dataDirectory: String, _ error: ControlError) -> Evidence.Absence {
        let socket = AdminSocket.path(dataDirectory: dataDirectory)
        if isDenied(socket, W_OK) || isDenied(dataDirectory + "/sluice.lock", R_OK) { return .denied(path: socket) }
        guard DataDirectory.isLocked(dataDirectory) else { return .stopped }
        return .silent(reason: access(socket, F_OK) == 0 ? reason(error) : "it is starting or stopping")
    }

    private static func isDenied(_ path: String, _ mode: Int32) -> Bool { access(path, mode) != 0 && errno == EACCES }

    /// Without the error's own next step.
    private static func reason(_ error: ControlError) -> String {
        String(error.message.prefix { $0 != "\n" && $0 != ";" })
    }
}
