import Dispatcher
import Synchronization

/// Builds a mask on first use. Checking rule files builds a renderer per action and needs no mask.
final class LazyMask: Sendable {
    private let mask = Mutex<SecretMask?>(nil)

    func value(_ make: () -> SecretMask) -> SecretMask {
        mask.withLock { mask in
            let made = mask ?? make()
            mask = made
            return made
        }
    }
}
