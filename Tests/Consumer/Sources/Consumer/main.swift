import RuleEngine

let hot = try RuleStatement(#"SELECT payload.temp AS temp, clientid FROM "t/#" WHERE payload.temp > 30"#)
for payload in [#"{"temp": 31}"#, #"{"temp": 20}"#] {
    for row in try hot.rows(topic: "t/1", payload: payload, columns: ["clientid": "c1"]) {
        print(row)
    }
}
