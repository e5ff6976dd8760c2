import Glibc
import NIOCore

/// A socket's or a channel's error as users read it. NIO's descriptions name its own functions and types.
package func channelErrorText(_ error: any Error) -> String {
    switch error {
    case let error as IOError: String(cString: strerror(error.errnoCode))
    case let error as SocketAddressError.UnknownHost: "cannot resolve \(error.host)"
    case ChannelError.connectTimeout: "the connection attempt timed out"
    default: "\(error)"
    }
}
