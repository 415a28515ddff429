// Sends hostile schemas to `moldau serve`. Each must get a 4xx in bounded time, while other clients are
// served.
//
// Remote references point to a listener of this test, which is also the server's HTTP proxy. The listener
// must get no connection. File references point to valid schemas, so a server that read them would accept
// the schema.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { freePorts } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { ANALYZER_LIMIT, type HostileSchema, hostileSchemas, subjectOf } from './hostile-schemas.ts';

export async function run(): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.use(await mkdtempDisposable(join(tmpdir(), 'moldau-registry-'))).path;
  let connections = 0;
  const listener = cleanup.use(createServer((_, response) => response.end('{}')));
  await once(listener.on('connection', () => connections++).listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(listener.address() as AddressInfo).port}`;
  const baits = { url, jsonFile: join(directory, 'a.json'), protoFile: join(directory, 'a.proto') };
  await writeFile(baits.jsonFile, '{}');
  await writeFile(baits.protoFile, 'syntax = "proto3";');

  const port = await freePorts(2);
  const registry = `http://127.0.0.1:${port + 1}`;
  const broker = new BrokerProcess(
    join(directory, 'data'),
    port,
    ['--http', 'off', '--schema-registry', `127.0.0.1:${port + 1}`],
    { env: { NODE_USE_ENV_PROXY: '1', http_proxy: url, https_proxy: url, no_proxy: '', NO_PROXY: '' } },
  );
  cleanup.use(broker);
  await broker.start();
  const kafka = cleanup.use(connect({ brokers: [broker.bootstrap] }));
  await kafka.admin.topics.create({ topic: 'orders' });
  const producer = kafka.producer();

  let registered = 0;
  const register = async (): Promise<void> => {
    const schema = JSON.stringify({ type: 'fixed', name: 'Id', size: ++registered });
    assert.equal((await post(`${registry}/subjects/valid-${registered}/versions`, { schema })).status, 200);
  };
  await register();
  const lookups = new BackgroundClient('lookup', async () => {
    const response = await fetch(`${registry}/schemas/ids/1`);
    assert.equal(response.status, 200, await response.text());
  });
  const produces = new BackgroundClient('produce', () => producer.send('orders', { value: 'order' }));
  // A registration needs the analyzer, so it waits for the running job.
  const clients = [lookups, produces, new BackgroundClient('registration', register)];
  for (const client of clients) cleanup.use(client);

  for (const hostile of hostileSchemas(baits)) {
    const before = [lookups.count, produces.count] as const;
    await expectRejection(registry, hostile);
    // Such a job takes seconds of CPU time, so the other clients make progress however busy the machine is.
    if (hostile.reason !== ANALYZER_LIMIT) continue;
    assert.ok(lookups.count > before[0] + 5, `${hostile.name} stalled the registry`);
    assert.ok(produces.count > before[1] + 5, `${hostile.name} stalled the broker`);
  }
  await register();
  for (const client of clients) console.log(await client.stop());

  assert.equal(connections, 0, 'the server made an outbound connection');
  await (await fetch(url, { headers: { connection: 'close' } })).text();
  assert.equal(connections, 1, 'the listener does not count connections');
}

async function post(url: string, body: object): Promise<{ status: number; text: string }> {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/vnd.schemaregistry.v1+json' },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(DEFAULT_TIMEOUT_MS),
  });
  return { status: response.status, text: await response.text() };
}

async function expectRejection(registry: string, hostile: HostileSchema): Promise<void> {
  const { name, reason, previous, ...body } = hostile;
  const url = `${registry}/subjects/${subjectOf(name)}/versions`;
  if (previous !== undefined) assert.equal((await post(url, { ...body, schema: previous })).status, 200);
  const startMs = performance.now();
  const { status, text } = await post(url, body);
  const elapsedMs = performance.now() - startMs;
  console.log(`${status} ${elapsedMs.toFixed(0).padStart(5)} ms  ${name}`);
  assert.ok(status === 422 || status === 404, `${name}: ${status} ${text}`);
  assert.match((JSON.parse(text) as { message: string }).message, reason);
  assert.ok(text.length < 2000, `${name}: the error repeats too much of the schema`);
}

/** Repeats a request until it is stopped. */
class BackgroundClient {
  count = 0;
  readonly #name: string;
  readonly #finished: Promise<unknown>;
  #slowestMs = 0;
  #isStopped = false;

  constructor(name: string, request: () => Promise<unknown>) {
    this.#name = name;
    this.#finished = this.#repeat(request).catch((error: unknown) => error);
  }

  /** Returns a summary. Throws if a request has failed. */
  async stop(): Promise<string> {
    await this[Symbol.asyncDispose]();
    assert.ifError(await this.#finished);
    return `${this.#name}: ${this.count} requests, the slowest took ${this.#slowestMs.toFixed(0)} ms`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#finished;
  }

  async #repeat(request: () => Promise<unknown>): Promise<void> {
    while (!this.#isStopped) {
      const startMs = performance.now();
      await request();
      this.#slowestMs = Math.max(this.#slowestMs, performance.now() - startMs);
      this.count++;
      await stimulusDelay(20);
    }
  }
}
