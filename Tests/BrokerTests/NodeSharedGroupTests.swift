import Broker
import MQTTCodec
import Mesh
import Testing

/// Shared subscriptions whose members are on several nodes.
@Suite struct NodeSharedGroupTests {
    @Test(arguments: SharedStrategy.allCases)
    func `members on three nodes get each message exactly once [MQTT-4.8.2-4]`(_ strategy: SharedStrategy) throws {
        var zone = MQTTZone()
        zone.sharedStrategy = strategy
        try withCluster(3, zone: zone) { cluster in
            let (members, publishers) = try enter(cluster, on: [0, 1, 2, 0, 1, 2], qos: .exactlyOnce)
            let all = members + publishers
            var expected: [String] = []
            for number in 0..<120 {
                for (index, publisher) in publishers.enumerated() {
                    let payload = "\(index) \(number)"
                    expected.append(payload)
                    publisher.publish("s/\(number % 7)", payload, qos: QoS(rawValue: UInt8(index)) ?? .atMostOnce)
                }
                try pump(all, "the window has room") { publishers.allSatisfy { $0.unacknowledged.count < 40 } }
            }
            try pump(all, "each message has come") {
                members.reduce(0) { $0 + $1.state.messages.count } >= expected.count
                    && publishers.allSatisfy { $0.unacknowledged.isEmpty }
            }
            #expect(members.flatMap { $0.state.messages.map(\.payload) }.sorted() == expected.sorted())
        }
    }

    @Test func `a round robin gives each member its share, wherever the publisher is`() throws {
        try withCluster(3) { cluster in
            // Two members on the first node, one on the second, none where the publisher is.
            let members = try [0, 0, 1].enumerated().map { number, node in
                let member = try cluster.client(node, "member-\(number)")
                member.subscribe("$share/g/s", qos: .atLeastOnce)
                return member
            }
            let publisher = try cluster.client(2, "publisher")
            let all = members + [publisher]
            try pump(all, "all are in") { members.allSatisfy { $0.subacks == 1 } && publisher.connack != nil }
            try pump(all, "the routes of all are known") {
                if publisher.unacknowledged.isEmpty { publisher.publish("s", "probe", qos: .atLeastOnce) }
                return members.allSatisfy { !$0.state.messages.isEmpty }
            }
            try pump(all, "the probes are answered") { publisher.unacknowledged.isEmpty }
            let before = members.reduce(0) { $0 + $1.state.messages.filter { $0.payload == "x" }.count }
            #expect(before == 0)
            for _ in 0..<300 {
                publisher.publish("s", "x", qos: .atLeastOnce)
                try pump(all, "room") { publisher.unacknowledged.count < 20 }
            }
            func count(_ member: TestClient) -> Int { member.state.messages.filter { $0.payload == "x" }.count }
            try pump(all, "all have come") { members.reduce(0) { $0 + count($1) } >= 300 }
            for member in members { #expect(count(member) == 100) }
        }
    }

    @Test func `a topic's messages go to one member, from whichever node they come, by the topic's hash`() throws {
        var zone = MQTTZone()
        zone.sharedStrategy = .hashTopic
        try withCluster(3, zone: zone) { cluster in
            let (members, publishers) = try enter(cluster, on: [0, 1, 2, 0, 1, 2])
            let all = members + publishers
            // Until all nodes count six: each topic's last messages are with one member.
            var round = 0
            func owners(_ topic: String) -> Int {
                members.filter { $0.state.messages.contains { $0.topic == topic && $0.payload == "\(round)" } }.count
            }
            let topics = (0..<12).map { "s/\($0)" }
            try pump(all, "one member for each topic") {
                guard publishers.allSatisfy({ $0.unacknowledged.isEmpty }),
                    members.reduce(0, { $0 + $1.state.messages.count }) >= round * 36
                else { return false }
                if round > 0, topics.allSatisfy({ owners($0) == 1 }) { return true }
                round += 1
                for publisher in publishers {
                    for topic in topics { publisher.publish(topic, "\(round)", qos: .atLeastOnce) }
                }
                return false
            }
        }
    }

    /// A group's members on these nodes of three, and a publisher on each node.
    private func enter(
        _ cluster: TestCluster, on places: [Int], qos: QoS = .atLeastOnce
    ) throws -> (members: [TestClient], publishers: [TestClient]) {
        let members = try places.enumerated().map { number, node in
            let member = try cluster.client(node, "member-\(number)")
            member.subscribe("$share/g/s/+", qos: qos)
            return member
        }
        let publishers = try (0..<3).map { try cluster.client($0, "publisher-\($0)") }
        try pump(members + publishers, "all are in") {
            members.allSatisfy { $0.subacks == 1 } && publishers.allSatisfy { $0.connack != nil }
        }
        return (members, publishers)
    }

    /// The same, once each node knows of all members.
    private func withMembers(
        _ strategy: SharedStrategy, on places: [Int],
        _ body: (TestCluster, _ members: [TestClient], _ publishers: [TestClient]) throws -> Void
    ) throws {
        var zone = MQTTZone()
        zone.sharedStrategy = strategy
        try withCluster(3, zone: zone) { cluster in
            let (members, publishers) = try enter(cluster, on: places)
            let all = members + publishers
            // Nodes are told of it behind the group.
            for member in members { member.subscribe("all", qos: .atLeastOnce) }
            try pump(all, "all nodes know all members") {
                for (index, publisher) in publishers.enumerated() where publisher.unacknowledged.isEmpty {
                    publisher.publish("all", "\(index)", qos: .atLeastOnce)
                }
                return members.allSatisfy { Set($0.state.messages.map(\.payload)).count == publishers.count }
            }
            try pump(all, "the probes are answered") { publishers.allSatisfy { $0.unacknowledged.isEmpty } }
            try body(cluster, members, publishers)
        }
    }

    /// How many messages with this payload each member gets of 30 that are published now, to some topics.
    private func shares(
        of publisher: TestClient, _ payload: String, _ members: [TestClient]
    ) throws -> [Int] {
        for number in 0..<30 { publisher.publish("s/\(number % 7)", payload, qos: .atLeastOnce) }
        func shares() -> [Int] { members.map { $0.state.messages.count { $0.payload == payload } } }
        try pump(members + [publisher], "30 messages: \(payload)") {
            publisher.unacknowledged.isEmpty && shares().reduce(0, +) >= 30
        }
        return shares()
    }

    @Test func `a sticky publisher stays with a member on another node, until that one goes`() throws {
        try withMembers(.sticky, on: [0, 0, 1, 1]) { cluster, members, publishers in
            let first = try shares(of: publishers[2], "first", members)
            let chosen = try #require(first.firstIndex(of: 30), "\(first)")
            #expect(try shares(of: publishers[2], "second", members) == first)
            members[chosen].end()
            try waitFor("its end") {
                !cluster.nodes.contains { $0.clients.contains { $0.clientID == "member-\(chosen)" } }
            }
            let others = try shares(of: publishers[2], "third", members)
            #expect(others[chosen] == 0 && others.contains(30), "\(others)")
            #expect(try shares(of: publishers[2], "fourth", members) == others)
        }
    }

    @Test func `a local group's messages stay on the node where there are members, and leave one without`() throws {
        try withMembers(.local, on: [0, 0, 1, 1]) { _, members, publishers in
            let (first, second) = (
                try shares(of: publishers[0], "first", members), try shares(of: publishers[1], "second", members)
            )
            #expect(first[0] + first[1] == 30 && first[0] > 0 && first[1] > 0, "\(first)")
            #expect(second[2] + second[3] == 30 && second[2] > 0 && second[3] > 0, "\(second)")
            let third = try shares(of: publishers[2], "third", members)
            #expect(third[0] + third[1] > 0 && third[2] + third[3] > 0, "\(third)")
        }
    }

    @Test func `a client's messages go to one member by its identifier's hash, from whichever node they come`() throws {
        try withMembers(.hashClientID, on: [0, 0, 1, 1, 2, 2]) { cluster, members, _ in
            var chosen: Set<Int> = []
            for client in 0..<12 {
                let all = try (0..<3).map { node in
                    let publisher = try cluster.client(node, "client-\(client)")
                    try pump(members + [publisher], "its connection") { publisher.connack != nil }
                    return try shares(of: publisher, "\(client) on \(node)", members)
                }
                chosen.insert(try #require(all[0].firstIndex(of: 30), "\(all)"))
                #expect(all[1] == all[0] && all[2] == all[0], "\(all)")
            }
            #expect(chosen.count > 1, "not all clients have one member")
        }
    }

    @Test func `what was left to a node that dies goes to another member [MQTT-4.8.2-5]`() throws {
        try withCluster(2) { cluster in
            let far = try cluster.client(1, "far")
            far.subscribe("$share/g/s", qos: .atLeastOnce)
            let publisher = try cluster.client(0, "publisher")
            try pump([far, publisher], "both are in") { far.subacks == 1 && publisher.connack != nil }
            try pump([far, publisher], "the route is known") {
                if publisher.unacknowledged.isEmpty { publisher.publish("s", "probe", qos: .atLeastOnce) }
                return !far.state.messages.isEmpty
            }
            cluster.meshes[1].hold(lane: .messages)
            for number in 0..<20 { publisher.publish("s", "\(number)", qos: .atLeastOnce) }
            try pump([far, publisher], "all are taken") { publisher.unacknowledged.isEmpty }
            let near = try cluster.client(0, "near")
            near.subscribe("$share/g/s", qos: .atLeastOnce)
            try pump([near], "a member here") { near.subacks == 1 }
            cluster.isolate(1)
            cluster.meshes[1].release()
            try pump([far, near, publisher], "all have come") {
                near.state.messages.filter { $0.payload != "probe" }.count >= 20
            }
            // A probe whose way was not confirmed yet may come twice.
            let payloads = near.state.messages.map(\.payload).filter { $0 != "probe" }
            #expect(payloads.sorted() == (0..<20).map { "\($0)" }.sorted())
        }
    }
}
