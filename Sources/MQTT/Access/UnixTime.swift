import Buffers

package func unixSeconds() -> Int64 { WallClock.nanoseconds / 1_000_000_000 }
