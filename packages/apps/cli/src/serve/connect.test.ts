// Tier: ci, because it starts brokers and workers as processes.
// Tests the built-in Connect worker of `moldau serve`.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, globSync, lstatSync, readFileSync, writeFileSync } from 'node:fs';
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { migrate } from '@moldau/broker/cluster-storage';
import { openPostgres } from '@moldau/broker/postgres';
import { testDatabase } from '@moldau/broker/test-support/database';
import { connect } from '@moldau/client';
import { startConnectWorker } from '@moldau/connect';
import { BUILT_IN_CONNECT } from '@moldau/protocol';
import { NodeClock } from '@moldau/runtime/node';
import { CLEAN_EXIT, eventually, freePort, freePorts, waitUntil } from '@moldau/runtime/test-support';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';

const LINES = { 'connector.class': 'lines', topics: 'clicks', file: 'clicks.txt' };
const LINES_PATH = '/connect/connectors/copy/config';

async function serve(t: TestContext, flags: readonly string[] = [], data = createTempDirectory(t)) {
  const broker = new ServeProcess(t, data, '--listen', '127.0.0.1:0', '--http', '127.0.0.1:0', ...flags);
  const brokers = [await broker.ready()];
  const wait = { timeoutMs: 240_000, intervalMs: 100, message: () => broker.output };
  const url = await waitUntil(() => /"url":"([^"]+)"/.exec(broker.output)?.[1], wait);
  const read = (path: string): string =>
    existsSync(join(data, path)) ? readFileSync(join(data, path), 'utf8').trim() : '';
  const password = read('security/admin.password');
  const connectAs = (username: string, secret: string) => {
    const sasl = { mechanism: 'SCRAM-SHA-512', username, password: secret } as const;
    return connect({ brokers, ...(password !== '' && { sasl, tls: { rejectUnauthorized: false } }) });
  };
  const call = async (path: string, body?: object, options: RequestOptions = {}): Promise<string> => {
    const request = (url.startsWith('https') ? httpsRequest : httpRequest)(url + path, {
      agent: false,
      rejectUnauthorized: false,
      ...(password !== '' && { auth: `admin:${password}` }),
      ...(body && { method: 'PUT', headers: { 'content-type': 'application/json' } }),
      ...options,
    });
    const [response] = (await once(request.end(JSON.stringify(body)), 'response')) as [IncomingMessage];
    return `${response.statusCode} ${await text(response)}`;
  };
  return {
    broker,
    url,
    brokers,
    data,
    read,
    call,
    connectAs,
    connectAdmin: () => connectAs('admin', password),
    pids: () => Array.from(broker.output.matchAll(/"workerPid":(\d+)/g), ([, pid]) => Number(pid)),
    waitFor: (get: () => string | Promise<string>, expected: RegExp) =>
      waitUntil(async () => expected.test(await get()) || undefined, wait),
  };
}

test('runs connectors from the first one on, through a restart, a crash and a drill', async (t) => {
  const first = await serve(t);
  {
    await using kafka = first.connectAdmin();
    await kafka.admin.topics.create('clicks');
    await kafka.producer().send('clicks', { value: '1' });
    assert.equal(await first.call('/connect/connectors'), '200 []');
    assert.match(await first.call('/api/v1/connectors'), /^200/);
    assert.match(await first.call(LINES_PATH), /^404/);
    assert.deepEqual(first.pids(), []);
    assert.match(await first.call(LINES_PATH, { ...LINES, file: '../moldau.json' }), /^400.*--connect-dir/);
    assert.equal((await kafka.admin.topics.list()).length, 1);
  }
  const files = { 'connector.class': 'files', topics: 'clicks', directory: 'export' };
  assert.match(await first.call('/connect/connectors/export/config', files), /^201/);
  assert.match(await first.call(LINES_PATH, LINES), /^201/);
  await first.waitFor(() => first.call('/metrics'), /(?:record_read_total\{.*\} 1\n.*){2}/);
  assert.equal(await first.broker.terminate(), CLEAN_EXIT);
  assert.doesNotMatch(first.broker.output, /"level":"(?:warn|error)"/);
  assert.equal(globSync('connect/export/**/clicks*.json*', { cwd: first.data }).length, 1);

  const { read, pids, waitFor, call, connectAdmin, broker } = await serve(t, [], first.data);
  await using kafka = connectAdmin();
  const copy = async (value: string): Promise<void> => {
    await kafka.producer().send('clicks', { value });
    await waitFor(() => read('connect/clicks.txt'), new RegExp(value));
  };
  await copy('2');
  assert.equal(read('connect/clicks.txt'), '1\n2');
  process.kill(pids()[0]!, 'SIGKILL');
  await copy('3');
  await waitFor(() => call('/metrics'), /^moldau_connect_worker_restarts_total 1$/m);

  await broker.terminate();
  const copied = createTempDirectory(t);
  cpSync(first.data, copied, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
  const drill = await serve(t, [], copied);
  await using drillKafka = drill.connectAdmin();
  await drillKafka.producer().send('clicks', { value: '4' });
  await drill.waitFor(() => drill.call('/connect/connectors?expand=status'), /is a drill/);
  assert.match(await drill.call('/metrics'), /^moldau_health_problem\{check="drill"\} 1$/m);
  await drill.waitFor(() => drill.call('/api/v1/overview'), /is a drill/);
  const takeOver = (...flags: string[]) =>
    promisify(execFile)(process.execPath, [CLI, 'takeover', '-b', drill.brokers.join(), ...flags]);
  await assert.rejects(takeOver(), { code: 2, stderr: /is a drill.*--yes/s });
  assert.doesNotMatch(drill.read('connect/clicks.txt'), /4/);
  await takeOver('--yes');
  await drill.waitFor(() => drill.read('connect/clicks.txt'), /4/);
});

test('apply and /health report a collector that cannot listen, and the probes do not', async (t) => {
  const port = await freePort();
  const occupant = createServer().listen(port, '127.0.0.1').unref();
  const { brokers, url, call, waitFor } = await serve(t, ['--collector', `127.0.0.1:${port}`]);
  const file = join(createTempDirectory(t), 'moldau.yaml');
  const apply = (path: string) => {
    const collect = { 'connector.class': 'http', topic: 'clicks', path };
    writeFileSync(file, JSON.stringify({ topics: { clicks: {} }, connectors: { collect } }));
    const target = ['-b', brokers.join(), '--worker', `${url}/connect`, '--wait', '3m'];
    return promisify(execFile)(process.execPath, [CLI, 'apply', '-f', file, ...target]);
  };
  const failure = { code: 1, stderr: /collect has failed: Cannot listen.*--collector/s };
  await assert.rejects(apply('/old'), failure);
  await assert.rejects(apply('/old'), failure, 'a retry has no change, but must not hide the failure');
  await waitFor(() => call('/health'), /^200.*The connector collect has failed/);
  assert.deepEqual([await call('/healthz'), await call('/readyz')], ['200 ok\n', '200 ok\n']);

  await once(occupant.close(), 'close');
  await apply('/new');
  assert.equal(
    (await fetch(`http://127.0.0.1:${port}/new`, { method: 'POST', body: '{"a":1}' })).status,
    204,
  );
  await waitFor(() => call('/health'), /^200(?!.*connector)/);
});

test('a secured broker admits only administrators, and gives connectors only its registry', async (t) => {
  const { call, connectAdmin, connectAs, waitFor, read, broker } = await serve(t, ['--secure']);
  await using kafka = connectAdmin();
  await kafka.admin.topics.create('clicks');
  await call('/schema-registry/subjects/a/versions', { schema: '"int"' }, { method: 'POST' });
  await kafka.producer().send('clicks', { value: Buffer.from([0, 0, 0, 0, 1, 84]) });
  const config = { ...LINES, 'value.converter': 'avro' };
  assert.equal(await call('/api/v1/connectors', { name: 'copy', config }, { method: 'POST' }), '200 {}');
  await waitFor(() => read('connect/clicks.txt'), /^42$/);
  assert.match(broker.output, /connector\.change.*POST \/connect\/connectors\/copy/);
  await kafka.producer().send('clicks', { value: 'not Avro' });
  await waitFor(() => call('/connect/connectors/copy/status'), /Dead letters in the topic dlq\.connect-copy/);
  await waitFor(() => call('/api/v1/overview'), /sink_warning/);

  for (const user of ['app', BUILT_IN_CONNECT.user])
    await kafka.admin.users.set({ user, password: 'secret', mechanism: 'SCRAM-SHA-512' });
  await kafka.admin.acls.create([
    {
      principal: 'User:app',
      permission: 'allow',
      resourceType: 'topic',
      resourceName: '*',
      operation: 'all',
    },
  ]);
  assert.match(await call(LINES_PATH, LINES, { auth: null }), /^401/);
  assert.match(await call(LINES_PATH, LINES, { auth: `${BUILT_IN_CONNECT.user}:secret` }), /^401/);
  assert.match(await call(LINES_PATH, LINES, { auth: 'app:secret' }), /^403.*ALTER/);
  assert.match(await call(LINES_PATH, undefined, { auth: 'app:secret' }), /^403.*DESCRIBE/);
  await using app = connectAs('app', 'secret');
  await assert.rejects(
    app.producer().send(BUILT_IN_CONNECT.configTopic, { key: 'connector-a', value: '{}' }),
    {
      code: 'TOPIC_AUTHORIZATION_FAILED',
    },
  );
  await using impostor = connectAs(BUILT_IN_CONNECT.user, 'secret');
  await assert.rejects(impostor.admin.topics.list(), { code: 'SASL_AUTHENTICATION_FAILED' });

  for (const file of ['${env:TMPDIR}', '${directory:../security:admin.password}'])
    assert.match(await call(LINES_PATH, { ...LINES, file }), /^400.*cannot read the broker's/);
  const s3 = { 'connector.class': 's3', topics: 'clicks', 's3.bucket.name': 'archive' };
  assert.match(await call(LINES_PATH, s3), /^400.*aws\.access\.key\.id/);
  const webhook = { 'connector.class': 'webhook', topics: 'clicks', 'http.url': 'http://169.254.0.1/' };
  assert.match(
    await call('/connect/connectors/hook/config', { ...webhook, 'value.converter': 'avro' }),
    /^201/,
  );
  await waitFor(() => broker.output, /is blocked|ERR_IP_BLOCKED/);
});

test('ignores the connectors of separate workers, and the requests of other sites', async (t) => {
  const { call, brokers, pids } = await serve(t);
  await using worker = await startConnectWorker({
    kafka: { brokers },
    listen: { host: '127.0.0.1', port: 0 },
  });
  const created = await fetch(`http://${worker.address}/connectors/hook/config`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({
      'connector.class': 'webhook',
      topics: 'clicks',
      'http.url': 'http://127.0.0.1:9/',
    }),
  });
  assert.equal(created.status, 201);
  assert.equal(await call('/connect/connectors'), '200 []');
  for (const headers of [{ host: 'evil.example' }, { origin: 'http://evil.example' }])
    assert.match(await call('/connect/connectors', LINES, { method: 'POST', headers }), /^403/);
  assert.deepEqual(pids(), []);
});

test('is off on an unsecured broker that other machines can reach', async (t) => {
  const { call } = await serve(t, ['--listen', '0.0.0.0:0']);
  assert.match(await call(LINES_PATH, LINES), /^403.*--connect on/);
});

test('keeps its own connectors, and runs none that a stranger has sent, once it is secured', async (t) => {
  const { configTopic } = BUILT_IN_CONNECT;
  const local = await serve(t);
  assert.match(await local.call(LINES_PATH, LINES), /^201/);
  await local.broker.terminate();

  const exposed = await serve(t, ['--listen', '0.0.0.0:0'], local.data);
  await using stranger = exposed.connectAdmin();
  const record = { key: 'connector-planted', value: JSON.stringify({ properties: LINES }) };
  const [sent, scheduled] = await Promise.all(
    [record, { ...record, deliverAt: Date.now() + 60_000 }].map((each) =>
      stranger
        .producer()
        .send(configTopic, each)
        .then(() => 'accepted', String),
    ),
  );
  await exposed.broker.terminate();

  const secured = await serve(t, ['--secure'], local.data);
  assert.equal(await secured.call('/connect/connectors'), '200 ["copy"]');
  assert.match(sent!, /--connect on/);
  assert.match(scheduled!, /is internal/);
});

test('an exposed, unsecured broker mirrors no connectors', async (t) => {
  const [source, exposed] = await Promise.all([serve(t), serve(t, ['--listen', '0.0.0.0:0'])]);
  const mirror = (...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, 'mirror', ...args, '-b', exposed.brokers[0]!]).then(
      ({ stdout }) => stdout,
      (error: { stdout: string }) => error.stdout,
    );
  assert.match(await source.call(LINES_PATH, LINES), /^201/);
  await mirror('create', 'planted', '--topics', '.*', '--from', source.brokers[0]!);
  await using kafka = exposed.connectAdmin();
  const listTopics = async () => JSON.stringify(await kafka.admin.topics.list());
  await exposed.waitFor(listTopics, /__moldau_connect_status/);
  assert.doesNotMatch(await listTopics(), /__moldau_connect_configs/);
  await exposed.waitFor(() => mirror('status', 'planted'), /--connect\s+on/);
});

test("denies connectors a cluster's database that asks for no password", async (t) => {
  const database = await testDatabase('built_in');
  t.after(() => database.drop());
  if (database.missing) return t.skip(database.missing);
  const tables = await openPostgres({ url: database.url, clock: new NodeClock() });
  await migrate(tables);
  await tables.close();
  const { call, waitFor, connectAdmin } = await serve(t);
  await using kafka = connectAdmin();
  await kafka.admin.topics.create('clicks');
  await kafka.producer().send('clicks', { value: '{"a":1}' });
  const sink = { 'connector.class': 'postgres', topics: 'clicks', 'connection.url': database.url };
  assert.match(await call('/connect/connectors/sink/config', sink), /^201/);
  const readStatus = () => call('/connect/connectors/sink/status');
  await waitFor(readStatus, /FAILED/);
  assert.match(await readStatus(), /tables of a Moldau cluster/);
});

test('moves the connectors to the target of a move only at the switch', async (t) => {
  const port = await freePorts(2);
  const [source, target] = await Promise.all([
    serve(t, ['--collector', `127.0.0.1:${port}`]),
    serve(t, ['--collector', `127.0.0.1:${port + 1}`]),
  ]);
  const click = (at: number): Promise<string> =>
    fetch(`http://127.0.0.1:${at}/collect`, { method: 'POST', body: '{"a":1}' }).then(
      ({ status }) => String(status),
      () => 'refused',
    );
  const clickBoth = async (): Promise<string> => `${await click(port)} ${await click(port + 1)}`;
  const onTarget = (...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, ...args, '-b', target.brokers[0]!]);
  await using kafka = source.connectAdmin();
  await kafka.admin.topics.create('clicks');
  await kafka.producer().send('clicks', { value: '1' });
  assert.match(await source.call(LINES_PATH, LINES), /^201/);
  await source.waitFor(() => source.read('connect/clicks.txt'), /1/);
  await kafka.admin.topics.create('visits');
  await source.call('/connect/connectors/collect/config', { 'connector.class': 'http', topic: 'visits' });
  await onTarget('mirror', 'create', 'move', '--full', '--from', source.brokers[0]!);
  await target.waitFor(() => target.call('/connect/connectors'), /^503.*full copy/);
  // The target copies the file. A sink of its own would add the record a second time.
  await target.waitFor(() => target.read('connect/clicks.txt'), /1/);
  await source.waitFor(clickBoth, /204 refused/);
  assert.equal(target.read('connect/clicks.txt'), '1');

  await onTarget('move', 'switch');
  await target.waitFor(clickBoth, /refused 204/);
  await using moved = target.connectAdmin();
  await moved.producer().send('clicks', { value: '2' });
  await target.waitFor(() => target.read('connect/clicks.txt'), /^1\n.*2$/s);
  assert.match(await source.call('/connect/connectors'), /^503.*full copy/);
  await eventually(async () => assert.throws(() => process.kill(source.pids()[0]!, 0)));
  assert.doesNotMatch(source.broker.output, /connect\.stop_timed_out/);
  await eventually(async () =>
    assert.equal(source.read('connect/clicks.txt'), target.read('connect/clicks.txt')),
  );
});
