package import RowQueue
package import RuleEngine

/// One client id at another broker, and the actions and sources that use its connection. [ADR-0048]
package struct MQTTSessionPlan: Sendable {
    package enum ClientID: Sendable {
        case fixed(String)
        /// From this name, and a number that is the same on all nodes of a cluster.
        case generated(name: String)
    }

    package struct Source: Sendable {
        package let definition: MQTTSource
        /// It is enabled, and an enabled rule reads it.
        package var isRunning: Bool
        /// It is enabled, and no rule names it. It shows the state of the connection, and does not subscribe. Never with a
        /// configured client id, under which another program may have left a session with messages.
        package var isUnread = false
        /// Its rules pass the retain flag on.
        package let mirrorsRetained: Bool
        /// By id, the topics of the actions that could send its messages back. Empty unless it has No Local.
        package var returnTopics: [String: Template] = [:]

        package init(_ definition: MQTTSource, isRunning: Bool, mirrorsRetained: Bool) {
            self.definition = definition
            self.isRunning = isRunning
            self.mirrorsRetained = mirrorsRetained
        }

        /// Whether both sides change the retained messages of its topics. A shared subscription gets none.
        package var sharesRetained: Bool {
            mirrorsRetained && !returnTopics.isEmpty && definition.topics == definition.filter
        }

        /// Whether it relies on subscription options, which only a bridge has before MQTT 5.
        package var needsBridge: Bool {
            (definition.asksForNoLocal || mirrorsRetained) && definition.connector.connect.version != .v5
        }
    }

    /// Stays the same through edits that continue the session; see ``MQTTSource/session``.
    package let name: String
    package let clientID: ClientID
    package let connector: MQTTConnector
    /// In the order of their ids.
    package var sources: [Source] = []
    /// By id.
    package var actions: [String] = []
    package var senders = ActionQueue.Senders.leader
    /// One of its actions has QoS 2, or a template for it.
    package var mayUseQoS2 = false
    /// The other broker has subscriptions of the client id, perhaps of a source that was removed. Set for each connection.
    var hasSubscriptions = false
    /// It has the connector's will.
    package var hasWill = false
    /// It is connected even if no action has rows.
    package var staysConnected = false
    /// Changes with all that takes a new connection.
    package var version: UInt64 = 0

    package init(name: String, clientID: ClientID, connector: MQTTConnector) {
        self.name = name
        self.clientID = clientID
        self.connector = connector
    }

    package var key: String { Self.key(name: name, at: connector) }
    /// Only the session log's leader may connect.
    var followsLeader: Bool { senders == .leader }
    /// Whether it connects without a transfer.
    var keepsConnection: Bool { staysConnected || sources.contains(where: \.isUnread) }
    /// Whether its connection only shows that the broker can be reached.
    package var isIdle: Bool { keepsConnection && !staysConnected && actions.isEmpty }
    /// An action alone needs no state at the broker.
    var isPersistent: Bool { (!sources.isEmpty || hasSubscriptions) && !connector.connect.cleanStart }

    /// Whether it announces a bridge without being told to, and connects without that if the broker refuses.
    var triesBridge: Bool { connector.bridgeMode == nil && sources.contains { $0.isRunning && $0.needsBridge } }

    /// For a node that stops, whose actions still send their last rows.
    var withoutSources: MQTTSessionPlan {
        var plan = self
        for index in sources.indices {
            plan.sources[index].isRunning = false
            plan.sources[index].isUnread = false
        }
        if keepsConnection { plan.version &+= 1 }
        plan.staysConnected = false
        return plan
    }

    func clientID(instance: UInt32) -> String {
        switch clientID {
        case .fixed(let id): id
        case .generated(let name): connector.clientID(name, instance: instance)
        }
    }

    static func key(name: String, at connector: MQTTConnector) -> String { "\(connector.broker) \(name)" }
}
