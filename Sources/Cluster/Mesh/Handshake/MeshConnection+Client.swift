/// The handshake of the node that has dialed.
extension MeshConnection {
    func secured(fingerprint: [UInt8]?) {
        guard let fingerprint else { return fail(nil, "the peer sent no certificate", counts: \.garbage) }
        certificate = fingerprint
        let nonce = HandshakeMessages.nonce()
        stage = .opening(nonce: nonce)
        transcript = [HandshakeMessages.opening(nonce)]
        send(transcript[0])
    }

    func prove(_ nonce: [UInt8], _ message: [UInt8]) {
        guard let status = message.first else { return fail(nil, "empty response", counts: \.garbage) }
        guard status == 0 else { return refused(status) }
        guard message.count == 2 + HandshakeMessages.nonceLength, HandshakeMessages.versions.contains(message[1]),
            let request
        else { return fail(.version, MeshRefusal.version.explanation, counts: \.garbage) }
        transcript.append(message)
        let hello = request.hello.encoded
        let proof = HandshakeMessages.proof(
            .client, core.options.cookie, certificate: certificate, transcript + [hello])
        transcript.append(hello + proof)
        stage = .proving
        send(transcript[2])
    }

    func checkServer(_ message: [UInt8]) {
        guard let status = message.first else { return fail(nil, "empty response", counts: \.garbage) }
        guard status == 0 else { return refused(status) }
        let end = message.count - HandshakeMessages.proofLength
        guard end >= 2,
            HandshakeMessages.isValid(
                message[end...], .server, core.options.cookie, certificate: certificate,
                transcript + [Array(message[..<end])])
        else { return fail(.cookie, MeshRefusal.cookie.explanation, counts: \.cookie) }
        guard let hello = MeshHello(decoding: message[2..<end]) else {
            return fail(.malformed, "the hello message is malformed", counts: \.garbage)
        }
        guard let verdict = MeshRefusal.from(message[1]) else { return accepted(hello) }
        // Not of an identity that this node has given up meanwhile.
        if request?.hello.nodeID == core.options.nodeID { core.tell(.refusedBy(hello.name, verdict)) }
        fail(verdict, verdict.explanation, counts: \.closed)
    }

    private func accepted(_ hello: MeshHello) {
        var hello = hello
        hello.intent = request?.hello.intent ?? .link
        if core.turnsAway(self, hello.name) { return }
        if let expected = request?.expected, expected != hello.name {
            return reject(hello, .unexpectedName)
        }
        switch core.judge(hello, isDialer: true) {
        case .refuse(let refusal): return reject(hello, refusal)
        case .silence: return
        case .accept: break
        }
        send([0])
        establish(hello)
        finish(.success(self))
    }

    private func reject(_ hello: MeshHello, _ refusal: MeshRefusal) {
        core.tell(.refused(hello, refusal))
        if refusal == .version { core.complain(refusal, "\(hello.name) runs \(hello.version)", from: remoteAddress) }
        send([refusal.rawValue])
        finish(.failure(DialFailure(refusal: refusal, text: refusal.explanation)))
        closeAfterFlush(refusal.explanation)
    }

    /// The other end's words are not proven here: they explain, and decide nothing.
    private func refused(_ status: UInt8) {
        let refusal = MeshRefusal(rawValue: status).flatMap { $0.endsMembership ? nil : $0 } ?? .malformed
        fail(refusal, refusal.explanation, counts: \.closed)
    }
}
