import Buffers
import Sessions

/// Records what the leader would tell the nodes about who holds a session and which messages are lost.
final class EventRecorder: SessionObserver {
    enum Event: Equatable {
        case granted(to: UInt64)
        case grantedDelayed(String, to: UInt64)
        case revoked(epoch: UInt64, from: UInt64)
        case refused(Attach.Refusal)
        case dropped(position: UInt64)
        case discarded(count: Int)
        case foundNoSubscriber
    }

    var events: [Event] = []

    func granted(_ session: SessionState) { events.append(.granted(to: session.run)) }

    func granted(delayed key: [UInt8], _ delayed: DelayedState) {
        events.append(.grantedDelayed(String(decoding: key, as: UTF8.self), to: delayed.run))
    }

    func revoked(epoch: UInt64, client: [UInt8], from holder: Holder) {
        events.append(.revoked(epoch: epoch, from: holder.run))
    }

    func refused(_ attach: Attach, of run: UInt64, _ refusal: Attach.Refusal, session: SessionState) {
        events.append(.refused(refusal))
    }

    func dropping(_ session: SessionState, position: UInt64) { events.append(.dropped(position: position)) }
    func discarded(_ count: Int, reason: UInt8, at holder: Holder) { events.append(.discarded(count: count)) }
    func foundNoSubscriber(_ publish: Publish, from run: UInt64) { events.append(.foundNoSubscriber) }

    // The tests read these from the machine's state.
    func reachedBarrier(_ token: UInt64) {}
    func changed(node run: UInt64) {}
    func reconnected(_ session: SessionState) {}
    func queued(_ session: SessionState, position: UInt64, _ note: QueueNote, body: Bytes, bodyNumber: UInt64) {}
    func acknowledged(_ session: SessionState) {}
    func changed(filter: FilterKey, isPresent: Bool) {}
    func subscribed(to filter: FilterKey) {}
}
