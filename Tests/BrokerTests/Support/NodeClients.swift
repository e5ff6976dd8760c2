import Broker
import Testing

extension BrokerNode {
    /// All sessions, by client id.
    var clients: [ClientStatus] {
        let administration = ClientAdministration(self)
        do { return try administration.statuses(of: administration.clientIDs) } catch {
            Issue.record(error)
            return []
        }
    }

    func kick(_ clientID: String) -> Bool {
        do { return try ClientAdministration(self).kick(clientID) } catch {
            Issue.record(error)
            return false
        }
    }
}
