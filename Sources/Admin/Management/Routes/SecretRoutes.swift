import Control

/// The values of `${secret:NAME}`, which can be written but not read.
enum SecretRoutes {
    struct Secret: ControlMessage {
        var value: String
    }

    static let all: [Route] = [
        .get("/secrets", "List the secrets and what uses them, without their values") {
            try $0.run(SecretOperations.list, Empty())
        },
        .send(.put, "/secrets/{name}", "Create a secret or replace its value", body: Secret.self) { request, secret in
            try request.run(SecretOperations.set, .init(name: request["name"], value: secret.value))
        },
        .change(.delete, "/secrets/{name}", "Delete a secret that nothing uses") {
            try $0.run(SecretOperations.delete, Target(id: $0["name"]))
        },
    ].map { (route: Route) in route.with(\.isStrict, true) }
}
