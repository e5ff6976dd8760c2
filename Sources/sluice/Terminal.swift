import Glibc
import Synchronization

/// Decides between the output for people and the one for scripts.
enum Terminal {
    /// The values of `SLUICE_OUTPUT`, which overrides the decision: `ssh -t` gives a script a terminal, and `less` a person a pipe.
    enum Output: String { case plain, terminal }

    static let outputVariable = "SLUICE_OUTPUT"

    private static let output = variable(outputVariable).flatMap(Output.init)

    /// Whether a person reads what is written to the descriptor.
    static func isForPeople(_ descriptor: Int32 = STDOUT_FILENO) -> Bool {
        output.map { $0 == .terminal } ?? (isatty(descriptor) == 1)
    }

    /// Whether the descriptor takes escape sequences.
    static func isInteractive(_ descriptor: Int32) -> Bool { output != .plain && isatty(descriptor) == 1 }

    static func hasColours(_ descriptor: Int32) -> Bool { isInteractive(descriptor) && getenv("NO_COLOR") == nil }

    /// The columns of standard output; unlimited if they are unknown.
    static var width: Int {
        var size = winsize()
        if ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 { return Int(size.ws_col) }
        return variable("COLUMNS").flatMap { Int($0) }.flatMap { $0 > 0 ? $0 : nil } ?? .max
    }

    /// What is wrong with `SLUICE_OUTPUT`.
    static var problem: String? {
        guard output == nil, let value = variable(outputVariable) else { return nil }
        return "\(outputVariable) must be plain or terminal, not \(value.debugDescription)"
    }

    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }
}

/// One line on standard error that is rewritten; nothing where that is no terminal. Used by one thread.
final class ProgressLine {
    private let isTerminal = Terminal.isInteractive(2)
    private var last = ContinuousClock.now
    private var isShown = false

    /// At most five times a second.
    func show(_ text: @autoclosure () -> String) {
        guard isTerminal, ContinuousClock.now - last > .milliseconds(200) else { return }
        (last, isShown) = (.now, true)
        Console.write("\r\u{1B}[K\(text())", to: STDERR_FILENO)
    }

    func clear() {
        guard isShown else { return }
        isShown = false
        Console.write("\r\u{1B}[K", to: STDERR_FILENO)
    }
}

/// Ctrl-C for a command that has to end something on the node first. A second one ends the command at once.
enum Interrupt {
    private static let flag = Atomic(false)

    static var isRequested: Bool { flag.load(ordering: .relaxed) }

    static func trap() {
        flag.store(false, ordering: .relaxed)
        for number in [SIGINT, SIGTERM] {
            signal(number) { number in
                Interrupt.flag.store(true, ordering: .relaxed)
                signal(number, SIG_DFL)
            }
        }
    }
}
