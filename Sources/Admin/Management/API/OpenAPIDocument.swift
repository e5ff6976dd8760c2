import Control
import JSONTree

/// The route table as OpenAPI 3.0.
enum OpenAPIDocument {
    static let route = Route(
        method: .get, path: "/api-docs/swagger.json", summary: "This document", permission: .anyone
    ) { request in
        let info: JSONValue = ["title": "Sluice REST API", "version": .string(request.plane.version)]
        return HTTPReply(body: document.adding(["info": info]).encoded())
    }

    private static let document: JSONValue = {
        var paths: [String: JSONValue] = [:]
        for (tag, routes) in RouteTable.groups {
            for route in routes where route.permission != .local {
                paths[route.path, default: [:]][route.method.rawValue.lowercased()] = operation(route, tag: tag)
            }
        }
        let schemes: JSONValue = [
            "apiKey": ["type": "http", "scheme": "basic"], "token": ["type": "http", "scheme": "bearer"],
        ]
        let error: JSONValue = ["description": "An error.", "content": content(JSONSchema.of(ErrorBody.self))]
        return [
            "openapi": "3.0.3", "paths": .object(paths),
            "tags": .array(RouteTable.groups.map { ["name": .string($0.name)] }),
            "components": ["securitySchemes": schemes, "responses": ["Error": error]],
        ]
    }()

    private struct ErrorBody: Decodable {
        var code: String
        var message: String
    }

    private static func operation(_ route: Route, tag: String) -> JSONValue {
        var responses: JSONValue = ["default": ["$ref": "#/components/responses/Error"]]
        for status in route.statuses {
            var response: JSONValue = ["description": status == 204 ? "Done." : "The result."]
            if status != 204 {
                response["content"] = content(route.replyType.map { JSONSchema.of($0) } ?? [:], type: route.contentType)
            }
            responses["\(status)"] = response
        }
        let words = route.path.split { !$0.isLetter && !$0.isNumber }
        var operation: JSONValue = [
            "operationId": .string(
                ([route.method.rawValue.lowercased()] + words.map(String.init)).joined(separator: "_")),
            "summary": .string(route.summary), "tags": [.string(tag)],
            "x-permission": .string(route.permission.rawValue),
            "parameters": .array(parameters(route)), "responses": responses,
        ]
        operation["security"] = route.permission == .anyone ? [] : [["apiKey": []], ["token": []]]
        if let type = route.bodyType {
            operation["requestBody"] = ["required": true, "content": content(JSONSchema.of(type))]
        }
        return operation
    }

    private static func parameters(_ route: Route) -> [JSONValue] {
        let inPath = route.path.split(separator: "/").filter { $0.hasPrefix("{") }.map { name -> JSONValue in
            [
                "name": .string(String(name.dropFirst().dropLast())), "in": "path", "required": true,
                "schema": ["type": "string"],
            ]
        }
        return inPath
            + route.parameters.map { parameter in
                var schema: JSONValue = ["type": .string(parameter.kind.rawValue)]
                if parameter.kind == .array { schema["items"] = ["type": "string"] }
                return ["name": .string(parameter.name), "in": "query", "schema": schema]
            }
    }

    private static func content(_ schema: JSONValue, type: String = "application/json") -> JSONValue {
        .object([type: ["schema": schema]])
    }
}
