import MQTTCodec
package import NodeConfig

// These types stand with their keys in NodeConfig. The aliases spare each of the broker's files the import.
package typealias MQTTZone = NodeConfig.MQTTZone
package typealias QueueLimits = NodeConfig.QueueLimits
package typealias SharedStrategy = NodeConfig.SharedStrategy
package typealias TopicOptions = NodeConfig.TopicOptions
package typealias RewriteOptions = NodeConfig.RewriteOptions
package typealias AutoSubscription = NodeConfig.AutoSubscription
package typealias AlarmOptions = NodeConfig.AlarmOptions

extension MQTTZone {
    /// The Session Expiry Interval of a CONNECT, in seconds.
    func expiryInterval(of packet: ConnectPacket) -> UInt32 {
        if packet.version == .v5 { return packet.properties.sessionExpiryInterval ?? 0 }
        return packet.cleanStart ? 0 : sessionExpiryInterval
    }

    /// The QoS at which a message is delivered. [MQTT-3.8.4-8] [MQTT3-3.8.4-6]
    @inline(__always)
    func grantedQoS(_ published: UInt8, _ subscribed: UInt8) -> UInt8 {
        upgradesQoS ? max(published, subscribed) : min(published, subscribed)
    }
}
