import ConfigSchema
import Synchronization

/// How many connections each address has at a listener that bounds them. Any thread.
final class AddressPlaces: Sendable {
    private let limit: Int
    private let taken = Mutex<[NetworkAddress: Int]>([:])

    init(limit: Int) { self.limit = limit }

    /// - Returns: nil when the address has all that it may have.
    func take(for address: NetworkAddress) -> AddressPlace? {
        let address = address.network
        let isTaken = taken.withLock { taken in
            guard taken[address, default: 0] < limit else { return false }
            taken[address, default: 0] += 1
            return true
        }
        return isTaken ? AddressPlace(address, in: self) : nil
    }

    fileprivate func giveBack(_ address: NetworkAddress) {
        taken.withLock { taken in
            let left = taken[address, default: 1] - 1
            taken[address] = left > 0 ? left : nil
        }
    }
}

/// A connection's place among those of its address; given back when the connection lets go of it.
final class AddressPlace: Sendable {
    private let address: NetworkAddress
    private let places: AddressPlaces

    fileprivate init(_ address: NetworkAddress, in places: AddressPlaces) {
        self.address = address
        self.places = places
    }

    deinit { places.giveBack(address) }
}

/// The client's address has as many connections as it may have.
struct AddressIsFull: Error {}
