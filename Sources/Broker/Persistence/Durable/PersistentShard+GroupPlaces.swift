import Buffers

/// Keeps a shared group from getting a QoS 2 message twice across a crash.
extension PersistentShard {
    /// Whether a member of the group got this message in a previous run.
    func hasRecovered(_ message: MessageView, _ group: GroupSnapshot) -> Bool {
        message.traits.exchange != 0
            && node.recovered.contains(message, for: RecoveredExchanges.holder(group: group.group.hash))
    }

    /// Chooses the node that gets a delayed message for each group that spans nodes. After a crash the message goes to
    /// the same node, which alone knows whether it has it.
    /// - Returns: what must be in the WAL before the message is published; nil if nothing.
    func choosePlaces(for message: MessageView) -> RecoveredExchanges.Entry? {
        core.routes.route(for: message.topic)._withUnsafeGuaranteedRef { route in
            var places: [UInt64] = []
            for group in route.groups where !group.remote.isEmpty && !hasRecovered(message, group) {
                let others = (group.remote + group.absent).map(\.name)
                guard !([node.name] + others).contains(where: { isPlace($0, of: group, for: message) }) else {
                    continue
                }
                var name = node.name
                if case .node(let slot) = core.groups.choose(
                    in: group, topic: message.topic, client: message.publisherName)
                {
                    name = group.remote.first { $0.slot == slot }?.name ?? name
                }
                places.append(RecoveredExchanges.holder(node: name, group: group.group.hash))
            }
            return places.isEmpty ? nil : node.recovered.add(places, of: message)
        }
    }

    /// - Returns: false if no node was chosen, or its members have left.
    func deliverToPlace(_ message: MessageView, _ publication: inout Publication, group: GroupSnapshot) -> Bool {
        if isPlace(node.name, of: group, for: message) {
            return core.groups.deliverToMember(
                message, &publication, group: group, client: message.publisherName, isRelayed: false)
        }
        if let place = group.remote.first(where: { isPlace($0.name, of: group, for: message) }) {
            links?.append(
                message, &publication, group: group.group, passes: 0, to: place.slot, isKept: place.isStored,
                isMail: false)
            return true
        }
        guard let place = group.absent.first(where: { isPlace($0.name, of: group, for: message) }) else { return false }
        links?.store(message, group: group.group, for: place.slot)
        return true
    }

    private func isPlace(_ name: String, of group: GroupSnapshot, for message: MessageView) -> Bool {
        node.recovered.contains(message, for: RecoveredExchanges.holder(node: name, group: group.group.hash))
    }
}
