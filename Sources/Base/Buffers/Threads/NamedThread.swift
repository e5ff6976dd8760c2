import Glibc

/// A thread of our own with a name: for loops that run as long as their owner.
///
/// `@unchecked Sendable`: the handle is written before anybody else sees the object. The owner joins or detaches it, once.
package final class NamedThread: @unchecked Sendable {
    private var thread = pthread_t()

    private final class Start {
        let name: String
        let body: @Sendable () -> Void
        init(name: String, body: @escaping @Sendable () -> Void) {
            self.name = name
            self.body = body
        }
    }

    /// - Parameters:
    ///   - name: at most 15 bytes, as `top -H` shows it.
    ///   - failure: makes the caller's error of the system's number when there is no thread to be had.
    package init<Failure: Error>(
        _ name: String, orThrow failure: (Int32) -> Failure, _ body: @escaping @Sendable () -> Void
    ) throws(Failure) {
        // Owned by the thread from here on; taken over as its first act.
        let start = Unmanaged.passRetained(Start(name: name, body: body))
        let status = pthread_create(
            &thread, nil,
            { argument in
                guard let argument else { return nil }
                let start = Unmanaged<Start>.fromOpaque(argument).takeRetainedValue()
                NamedThread.nameCurrent(start.name)
                start.body()
                return nil
            }, start.toOpaque())
        guard status == 0 else {
            start.release()
            throw failure(status)
        }
    }

    /// Waits for its end.
    package func join() { pthread_join(thread, nil) }

    /// Nobody waits for its end.
    package func detach() { pthread_detach(thread) }

    /// Names the calling thread; at most 15 bytes.
    package static func nameCurrent(_ name: String) {
        // pthread_setname_np and prctl are beyond what Swift sees of the C library.
        let file = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        _ = write(file, name, name.utf8.count)
        close(file)
    }
}
