import Glibc

/// Blocks the calling thread for the whole time, even if signals arrive. Never call it on a shard.
package func blockingSleep(seconds: Double) {
    var remaining = timespec(tv_sec: Int(seconds), tv_nsec: Int(seconds.truncatingRemainder(dividingBy: 1) * 1e9))
    var requested: timespec
    repeat { requested = remaining } while nanosleep(&requested, &remaining) != 0 && errno == EINTR
}
