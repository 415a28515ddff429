// Embeds the server. The file has its own process, because it watches the timers and listeners of that
// process.
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { connect, type ConnectOptions } from '@moldau/client';
import { DiskError, type Timer } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node';
import { NodeDisk } from '@moldau/runtime/node/files';
import { freePort, isFree, waitUntil } from '@moldau/runtime/test-support';
import { type ServerOptions, startServer } from './index.ts';

const root = mkdtempSync(join(tmpdir(), 'moldau-server-'));
after(() => rmSync(root, { recursive: true, force: true }));

const ANY_PORT = { host: '127.0.0.1', port: 0 };

function createOptions(): ServerOptions {
  return { data: mkdtempSync(join(root, 'data-')), listen: ANY_PORT, http: ANY_PORT, logLevel: 'silent' };
}

/** Returns a function that asserts that no timer, child process or listener of the process has been left. */
function watchForLeaks(t: TestContext): () => Promise<ChildProcess[]> {
  const timers = new Map<Timer, string | undefined>();
  const real = new NodeClock();
  const setTimer = real.setTimer.bind(real);
  t.mock.method(NodeClock.prototype, 'setTimer', (delayMs: number, callback: () => void): Timer => {
    const timer = setTimer(delayMs, () => {
      timers.delete(timer);
      callback();
    });
    timers.set(timer, new Error(`a timer of ${delayMs} ms`).stack);
    return {
      cancel() {
        timers.delete(timer);
        timer.cancel();
      },
    };
  });
  const children: ChildProcess[] = [];
  const onChild = (event: unknown): void => void children.push((event as { process: ChildProcess }).process);
  subscribe('child_process', onChild);
  t.after(() => unsubscribe('child_process', onChild));
  const countListeners = () => ['exit', 'SIGINT', 'SIGTERM'].map((event) => process.listenerCount(event));
  const listeners = countListeners();
  return async () => {
    assert.deepEqual([...timers.values()], []);
    assert.deepEqual(countListeners(), listeners);
    const forked = children.filter(({ spawnfile }) => spawnfile === process.execPath);
    assert.ok(forked.every(({ exitCode, signalCode }) => (exitCode ?? signalCode) !== null));
    await waitUntil(() => !process.getActiveResourcesInfo().some((name) => name.startsWith('TCP')));
    return forked;
  };
}

async function get(url: string): Promise<unknown> {
  const response = await fetch(url, { headers: { connection: 'close' } });
  assert.equal(response.status, 200, url);
  return await response.json();
}

async function readFirst(connection: ConnectOptions): Promise<string | undefined> {
  await using kafka = connect(connection);
  for await (const { value } of kafka.consumer({ assign: [{ topic: 'orders', partition: 0, offset: 0 }] }))
    return new TextDecoder().decode(value ?? undefined);
  return undefined;
}

async function writeFirst(connection: ConnectOptions): Promise<void> {
  await using kafka = connect(connection);
  await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
  await kafka.producer().send('orders', { value: 'first' });
}

test('serves Kafka and HTTP, leaves nothing behind, and keeps its records for the next start', async (t) => {
  const assertNoLeaks = watchForLeaks(t);
  const options = { ...createOptions(), config: { 'moldau.metrics.otlp.endpoint': 'http://127.0.0.1:1/' } };
  await using server = await startServer(options);
  await writeFirst({ brokers: server.brokers });
  assert.equal(await readFirst({ brokers: server.brokers }), 'first');
  assert.ok('problems' in ((await get(`${server.httpUrl}/health`)) as object));
  assert.deepEqual(await get(`${server.schemaRegistryUrl}/subjects`), []);
  await get(`${server.consoleUrl}/api/v1/session`);
  await get(`${server.httpUrl}/connect/connector-plugins`);
  assert.equal(server.status.state, 'running');
  await Promise.all([server.close(), server.close(), server.stopped]);
  assert.equal(server.status.state, 'closed');
  assert.equal((await assertNoLeaks()).length, 2, 'the console and the Connect worker have run');

  await using next = await startServer(options);
  assert.equal(await readFirst({ brokers: next.brokers }), 'first');
});

test('secures the broker, creates the users, and closes when its signal is aborted', async (t) => {
  const assertNoLeaks = watchForLeaks(t);
  const controller = new AbortController();
  const users = [{ name: 'billing', password: 'a password' }];
  await using server = await startServer({
    ...createOptions(),
    secure: true,
    users,
    signal: controller.signal,
  });
  const file = pathToFileURL(join(server.security!.directory, 'client.mjs'));
  const { options } = (await import(file.href)) as { options: ConnectOptions };
  await writeFirst(options);
  const sasl = { mechanism: 'SCRAM-SHA-512', username: 'billing', password: 'a password' } as const;
  await assert.rejects(writeFirst({ ...options, sasl }), { code: 'TOPIC_AUTHORIZATION_FAILED' });
  controller.abort();
  await server.stopped;
  await assertNoLeaks();
});

test('releases the HTTP port and the data directory if the startup fails', async (t) => {
  const assertNoLeaks = watchForLeaks(t);
  const other = createServer().listen(0, ANY_PORT.host);
  await once(other, 'listening');
  const taken = { ...ANY_PORT, port: (other.address() as AddressInfo).port };
  const http = { ...ANY_PORT, port: await freePort() };
  const options = { ...createOptions(), http };
  for (const conflict of [{ listen: taken }, { schemaRegistry: taken }]) {
    await assert.rejects(startServer({ ...options, ...conflict }), { code: 'STARTUP_FAILED' });
    assert.ok(await isFree(http.port));
  }
  other.close();
  await (await startServer(options)).close();
  await assertNoLeaks();
});

test('creates no security directory in a data directory of another format', async () => {
  const options = { ...createOptions(), secure: true };
  writeFileSync(join(options.data!, 'moldau.json'), '{"format":99}');
  await assert.rejects(startServer(options), { code: 'STARTUP_FAILED', message: /has format 99/ });
  assert.deepEqual(readdirSync(options.data!), ['moldau.json']);
});

test('closes after a failed fsync, and keeps the acknowledged records', async (t) => {
  const assertNoLeaks = watchForLeaks(t);
  const disk = new NodeDisk();
  const open = disk.open.bind(disk);
  let isBroken = false;
  t.mock.method(NodeDisk.prototype, 'open', async (...args: Parameters<typeof open>) => {
    const file = await open(...args);
    const sync = file.sync.bind(file);
    const writeDurably = file.writeDurably.bind(file);
    const fail = () => Promise.reject(new DiskError('IO', args[0], 'fdatasync failed'));
    file.sync = () => (isBroken ? fail() : sync());
    file.writeDurably = (...written) => (isBroken ? fail() : writeDurably(...written));
    return file;
  });
  const options = createOptions();
  await using server = await startServer(options);
  const failed = assert.rejects(server.stopped, { code: 'FATAL_ERROR' });
  await writeFirst({ brokers: server.brokers });
  isBroken = true;
  const kafka = connect({ brokers: server.brokers, logger: { info() {}, warn() {}, error() {} } });
  const sent = assert.rejects(kafka.producer().send('orders', { value: 'second' }));
  await failed;
  assert.equal(server.status.state, 'failed');
  await Promise.allSettled([kafka.close({ timeout: 0 })]);
  await sent;
  await assertNoLeaks();

  isBroken = false;
  await using next = await startServer(options);
  assert.equal(await readFirst({ brokers: next.brokers }), 'first');
});

test('rejects invalid values, conflicts and configs', async () => {
  const cases: readonly (readonly [object, RegExp])[] = [
    [{ listen: 'localhost:9092' }, /`listen` of startServer\(\) must be \{ host, port \}/],
    [{ data: '' }, /`data` .* a path/],
    [{ configFile: 0 }, /`configFile` .* a path/],
    [{ config: new Map([['num.partitions', 3]]) }, /`config` .* a plain object/],
    [{ onFatal: 'exit' }, /`onFatal` .* a function/],
    [{ console: false }, /`console` .* one of on, read-only, off/],
    [{ consoleAllow: 'anonymous' }, /`consoleAllow` .* an array/],
    [{ brokers: 0 }, /`brokers` .* from 1 to 100/],
    [{ users: [{ name: 'admin', password: '' }] }, /`users`/],
    [{ backup: 'ftp://records' }, /`backup`/],
    [{ lease: 2000 }, /--lease requires --cluster/],
    [{ dryRun: true }, /has no option `dryRun`/],
    [{ processes: 2 }, /--processes requires --cluster/],
    [{ config: { 'num.partitions': 'many' } }, /num\.partitions/],
  ];
  for (const [invalid, message] of cases)
    await assert.rejects(startServer({ ...createOptions(), ...invalid }), {
      code: 'INVALID_ARGUMENT',
      message,
    });
});
