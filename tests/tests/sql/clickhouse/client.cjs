// Runs @clickhouse/client against the URL in the first argument.
const assert = require("node:assert/strict");
const { createClient } = require("@clickhouse/client");

async function check(options) {
  const client = createClient({
    url: process.argv[2],
    username: "reader",
    password: "reader-secret",
    database: "shop",
    ...options,
  });
  const rows = async (query, query_params) => {
    const result = await client.query({ query, query_params, format: "JSONEachRow" });
    return result.json();
  };
  assert.deepEqual(await client.ping(), { success: true });
  assert.deepEqual(await client.ping({ select: true }), { success: true });
  assert.deepEqual(await rows("SHOW TABLES"), [{ name: "cpu" }, { name: "mem" }]);
  const join = "SELECT usage, used FROM cpu JOIN mem USING (time, host) WHERE host = {host:String} ORDER BY time";
  assert.deepEqual(await rows(join, { host: "a" }), [
    { usage: 10.5, used: 100 },
    { usage: 30.5, used: 300 },
  ]);
  await assert.rejects(rows("SELECT * FROM absent"), { code: "60", type: "UNKNOWN_TABLE" });
  await assert.rejects(rows("SELECT number, throwIf(number = 900000) AS t FROM numbers(1000000)"));
  const insert = client.insert({ table: "mem", values: [{ used: 1 }], format: "JSONEachRow" });
  await assert.rejects(insert, { code: "164", type: "READONLY" });
  await client.close();
}

async function main() {
  await check({});
  await check({ compression: { request: true, response: true } });
  console.log("all good");
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
