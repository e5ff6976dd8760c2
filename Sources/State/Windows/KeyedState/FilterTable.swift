import RuleEngine

internal import Buffers

/// What one filter remembers, by digest. A state is the key's deadline, the filter's value, and its setting.
final class FilterTable: TimedKeys {
    let keys: KeyStore
    /// An edit that changes it makes the stored keys void.
    private let setting: Int64
    private let maxKeys: Int
    private let maxBytes: Int
    private let scratch = OutputBuffer()

    init(_ keys: KeyStore, setting: Int64, maxKeys: Int, maxBytes: Int) {
        self.keys = keys
        self.setting = setting
        self.maxKeys = maxKeys
        self.maxBytes = maxBytes
    }

    func expire(_ slot: Int, isClosing: Bool) { keys.remove(slot) }

    /// Valid until the next change.
    func value(of key: KeyDigest, at time: Int64) -> Bytes? {
        slot(of: key, at: time).map { Bytes(rebasing: keys.state(of: $0).dropFirst(8).dropLast(8)) }
    }

    func deadline(of key: KeyDigest, at time: Int64) -> Int64? { slot(of: key, at: time).map(keys.deadline) }

    /// A full table forgets the key with the earliest deadline.
    func set(_ value: Bytes, of key: KeyDigest, until deadline: Int64) {
        scratch.removeAll()
        scratch.append(littleEndian: deadline)
        scratch.append(value)
        scratch.append(littleEndian: setting)
        withUnsafeBytes(of: key) { key in
            let slot = keys.index.find(key)
            if slot == nil, keys.count >= maxKeys || keys.bytes >= maxBytes, let oldest = keys.earliest {
                keys.remove(oldest.slot)
            }
            keys.set(key, at: slot, state: scratch.bytes, deadline: deadline)
        }
    }

    func extend(_ key: KeyDigest, at time: Int64, until deadline: Int64) {
        if let value = value(of: key, at: time) { set(value, of: key, until: deadline) }
    }

    /// - Returns: whether it had the key.
    func remove(_ key: KeyDigest) -> Bool {
        guard let slot = withUnsafeBytes(of: key, keys.index.find) else { return false }
        keys.remove(slot)
        return true
    }

    private func slot(of key: KeyDigest, at time: Int64) -> Int? {
        guard let slot = withUnsafeBytes(of: key, keys.index.find), keys.deadline(of: slot) > time else { return nil }
        let state = keys.state(of: slot)
        return state.loadUnaligned(fromByteOffset: state.count - 8, as: Int64.self) == setting ? slot : nil
    }
}
