import CLinux
import Glibc

/// libcurl's sockets in a loop's epoll instance. Confined to the loop's thread.
///
/// libcurl stops watching a connection after each request. It stays registered all the same until it has an event, so the next
/// request needs no system call. libcurl closes idle connections without notice, and a new socket may get the same descriptor.
/// A registration is therefore trusted only until libcurl next opens a socket.
final class WatchedSockets {
    private struct Registration: Equatable {
        var pool: UInt32 = 0
        /// 0 if the socket is not registered.
        var events: UInt32 = 0
        var generation = 0
    }

    private let epoll: Int32
    /// By descriptor.
    private var sockets: [(registration: Registration, isWatched: Bool)] = []
    private var generation = 0

    init(epoll: Int32) { self.epoll = epoll }

    /// The sockets that requests use, each with the id of its pool.
    var all: [(socket: Int32, pool: UInt32)] {
        sockets.indices.filter { sockets[$0].isWatched }.map { (Int32($0), sockets[$0].registration.pool) }
    }

    /// Must be called for each socket that libcurl opens, before it is watched.
    func noteNewSocket() { generation += 1 }

    /// An event's data is the pool's id and the socket. If the kernel refuses the socket, its transfer ends by its timeout.
    func watch(_ socket: Int32, events: UInt32, for pool: UInt32) {
        guard socket >= 0 else { return }
        while sockets.count <= socket { sockets.append((Registration(), false)) }
        let known = sockets[Int(socket)].registration
        let wanted = Registration(pool: pool, events: events, generation: generation)
        sockets[Int(socket)] = (wanted, true)
        guard wanted != known else { return }
        var event = epoll_event(events: events, data: epoll_data_t(u64: UInt64(pool) << 32 | UInt64(socket)))
        let (first, second) = known.events == 0 ? (EPOLL_CTL_ADD, EPOLL_CTL_MOD) : (EPOLL_CTL_MOD, EPOLL_CTL_ADD)
        if epoll_ctl(epoll, first, socket, &event) != 0, epoll_ctl(epoll, second, socket, &event) != 0 {
            sockets[Int(socket)].registration.events = 0
        }
    }

    func unwatch(_ socket: Int32) {
        if sockets.indices.contains(Int(socket)) { sockets[Int(socket)].isWatched = false }
    }

    /// Ends the registration of a socket that has an event but is not watched.
    /// - Returns: whether libcurl wants the event.
    func acceptEvent(on socket: Int32) -> Bool {
        if sockets[Int(socket)].isWatched { return true }
        sockets[Int(socket)].registration.events = 0
        epoll_ctl(epoll, EPOLL_CTL_DEL, socket, nil)
        return false
    }
}
