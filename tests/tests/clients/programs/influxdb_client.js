// The library @influxdata/influxdb-client against the server whose URL is named.
const assert = require('assert');
const { InfluxDB, Point, HttpError, flux, fluxDuration } = require('@influxdata/influxdb-client');

const influx = new InfluxDB({ url: process.argv[2], token: 'user:password' });
(async () => {
  // close() does not wait for the batches that are already on their way.
  let pending = 500;
  let stored;
  const allStored = new Promise((resolve) => { stored = resolve; });
  const writer = influx.getWriteApi('', 'v2/autogen', 's', {
    batchSize: 100, maxRetries: 0, writeSuccess: (lines) => { pending -= lines.length; if (pending === 0) stored(); } });
  for (let n = 0; n < 500; n++) {
    writer.writePoint(new Point('m').tag('host', 'h 1').intField('v', n).timestamp(1700000000 + n));
  }
  await writer.close();
  await allStored;

  const wrong = influx.getWriteApi('', 'nodb', 'ns', {
    maxRetries: 0, writeFailed: (error) => { wrong.seen = error; return Promise.resolve(); } });
  wrong.writeRecord('m v=1');
  await wrong.close().catch(() => {});
  assert(wrong.seen instanceof HttpError && wrong.seen.statusCode === 404, wrong.seen);
  assert(/database not found/.test(wrong.seen.body), wrong.seen.body);

  const queries = influx.getQueryApi('any').with({ now: () => '2023-11-14T22:16:00Z' });
  const rows = await queries.collectRows(flux`from(bucket: ${'v2/autogen'}) |> range(start: ${fluxDuration('-2m')})
    |> filter(fn: (r) => r.host == ${'h 1'} and r._field =~ ${/^v$/} and r._value >= ${50})
    |> aggregateWindow(every: ${fluxDuration('1m')}, fn: sum)`);
  assert.deepStrictEqual(rows.map((row) => [row._time, row._value, row.host]),
    [['2023-11-14T22:15:00Z', 3725, 'h 1'], ['2023-11-14T22:16:00Z', 7770, 'h 1']]);
  await assert.rejects(queries.collectRows(flux`from(bucket: ${'no"db'}) |> range(start: ${new Date(0)})`),
    (error) => error.statusCode === 404 && error.code === 'not found' && /could not find bucket/.test(error.message));
  console.log('all good');
})().catch((error) => { console.error(error); process.exit(1); });
