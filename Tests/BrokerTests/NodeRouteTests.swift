import Broker
import Buffers
import MQTTCodec
import Mesh
import Testing

/// A node's copy of what another one subscribes to.
@Suite struct NodeRouteTests {
    /// Nothing else would put it right: the link stays, and no subscription changes.
    /// - Parameter isBehind: it has missed a change; otherwise it has had as many as there were, and only its hash tells.
    @Test(arguments: [false, true])
    func `a wrong copy of another node's routes is put right by the timer alone`(isBehind: Bool) throws {
        try withCluster(2, comparisonInterval: 100) { cluster in
            let subscriber = try cluster.client(1, "subscriber")
            subscriber.subscribe("t", qos: .atLeastOnce)
            let publisher = try cluster.client(0, "publisher")
            let all = [subscriber, publisher]
            try pump(all, "both are in") { subscriber.subacks == 1 && publisher.connack != nil }
            try awaitRoutes(cluster, probe: "t", [publisher], [subscriber])
            // The timer's request waits until the damage has been seen.
            cluster.meshes[1].hold(from: cluster.meshes[0], lane: .state)
            for batch in dump(of: isBehind ? [] : ["other"]) { _ = cluster.meshes[1].post(batch, to: 0, lane: .state) }
            cluster.meshes[0].settle()
            publisher.publish("t", "lost", qos: .atLeastOnce)
            try pump(all, "the publisher is answered") { publisher.unacknowledged.isEmpty }
            #expect(publisher.lastAcknowledgement == .noMatchingSubscribers)
            cluster.meshes[1].release()
            try awaitRoutes(cluster, probe: "t", [publisher], [subscriber])
        }
    }

    /// The batches of a node that has these filters, by one change each: who takes them in finds nothing wrong.
    private func dump(of filters: [String]) -> [OutputBuffer] {
        var routes = LocalRoutes()
        for filter in filters {
            routes.change(RouteKey(filter: filter), members: 1)
            _ = routes.takeDelta()
        }
        // Under the number of a real dump, what that one has brought would stay.
        for _ in 0..<1000 { _ = routes.beginDump() }
        let begun = routes.beginDump()
        var progress = begun.dump
        var batches = [begun.batch]
        while !progress.isFinished { batches.append(routes.nextChunk(of: &progress)) }
        return batches
    }
}
