/// How a message goes to one of its receivers.
struct DeliveryTraits {
    var qos: UInt8
    var isRetained: Bool
    /// Of the subscription; 0 for none.
    var identifier: UInt32 = 0
}
