import Access
import Buffers

extension ClientAccess {
    /// A topic of the broker as this client knows it. `a/#` also matches `a`, which has no such name and stays.
    func unmounted(_ topic: Bytes) -> Bytes {
        let length = mountpoint.utf8.count
        return topic.count > length && topic.starts(with: mountpoint.utf8) ? Bytes(rebasing: topic[length...]) : topic
    }
}
