/// The handshake of the node that was dialed.
extension MeshConnection {
    func answerOpening(_ message: [UInt8]) {
        switch HandshakeMessages.version(of: message) {
        case .failure(let refusal):
            if refusal == .version { send([refusal.rawValue]) }
            refuse(refusal, counts: refusal == .version ? \.version : \.garbage)
        case .success(let version):
            transcript = [message, [0, version] + HandshakeMessages.nonce()]
            stage = .proving
            send(transcript[1])
        }
    }

    func check(_ message: [UInt8]) {
        let end = message.count - HandshakeMessages.proofLength
        guard end > 0,
            HandshakeMessages.isValid(
                message[end...], .client, core.options.cookie, certificate: certificate,
                transcript + [Array(message[..<end])])
        else {
            send([MeshRefusal.cookie.rawValue])
            return refuse(.cookie, counts: \.cookie)
        }
        guard let hello = MeshHello(decoding: message[..<end]) else { return refuse(.malformed, counts: \.garbage) }
        transcript.append(message)
        if core.turnsAway(self, hello.name) { return }
        var verdict: UInt8 = 0
        switch core.judge(hello, isDialer: false) {
        case .accept: break
        case .silence: return
        case .refuse(let refusal): verdict = refusal.rawValue
        }
        let answer = [0, verdict] + core.hello(intent: hello.intent).encoded
        send(
            answer
                + HandshakeMessages.proof(
                    .server, core.options.cookie, certificate: certificate, transcript + [answer]))
        // The node itself, which looks for others where it is.
        if hello.incarnation == core.options.incarnation { return self.end(MeshRefusal.sameName.explanation) }
        if let refusal = MeshRefusal.from(verdict) {
            core.tell(.refused(hello, refusal))
            return refuse(refusal, counts: \.membership)
        }
        self.hello = hello
        stage = .deciding
    }

    func decided(_ message: [UInt8]) {
        guard let hello, let verdict = message.first else { return fail(.malformed, "no result", counts: \.garbage) }
        if let refusal = MeshRefusal.from(verdict) {
            core.tell(.refusedBy(hello.name, refusal))
            return end(refusal.explanation)
        }
        // Other connections may have come in between.
        guard case .accept = core.judge(hello, isDialer: false) else { return end(MeshRefusal.duplicate.explanation) }
        establish(hello)
        core.accepted(self, hello)
        if user == nil { end(MeshRefusal.notServed.explanation) }
    }

    private func refuse(_ refusal: MeshRefusal, counts counter: WritableKeyPath<MeshCounters.Refused, Int>) {
        core.counters.refused[keyPath: counter] += 1
        if refusal != .duplicate { core.complain(refusal, refusal.explanation, from: remoteAddress) }
        stage = .ended
        closeAfterFlush(refusal.explanation)
    }
}
