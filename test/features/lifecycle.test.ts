// Tier: ci, because it starts a broker for each case.
// The contract of everything that runs: see docs/reference/api-conventions.md.

import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import {
  connect,
  deadLetter,
  type Kafka,
  type OnFailure,
  PermanentError,
  type RetryOptions,
  type Service,
  string,
  topic,
} from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { defineSink, startConnectors, startConnectWorker } from '@moldau/connect';
import { MirrorService } from '@moldau/mirror';
import type { MirrorTarget } from '@moldau/protocol/mirror';
import { RegistryServer } from '@moldau/registry/server';
import { waitUntil } from '@moldau/runtime/test-support';
import { Scheduler } from '@moldau/scheduler';
import { streams } from '@moldau/streams';
import { startBroker, type TestConnection } from '@moldau/testing';

const input = topic('input', { key: string(), value: string() });
const SUBSCRIPTION = { group: 'g', topics: [input] } as const;

interface Environment extends AsyncDisposable {
  readonly kafka: Kafka;
  readonly connection: TestConnection;
  readonly directory: string;
  /** The events of the warnings and errors that the client's logger has received. */
  readonly warnings: string[];
}

interface Options {
  readonly signal?: AbortSignal;
  readonly retry?: RetryOptions;
  readonly onFailure?: OnFailure;
}

/** A run is a promise, so it is wrapped to keep `await` from waiting for its end. */
type Start = (
  environment: Environment,
  options: Options,
  handler: () => Promise<void>,
) => Promise<{ readonly service: Service }>;

/** The services that have `retry` and `onFailure`, with their default number of attempts. */
const PROCESSORS: Readonly<Record<string, readonly [attempts: number, Start]>> = {
  'consumer.run()': [
    3,
    async ({ kafka }, options, handler) => ({
      service: kafka.consumer({ ...SUBSCRIPTION, from: 'earliest' }).run({ ...options, handler }),
    }),
  ],
  'shareConsumer.run()': [
    10,
    async ({ kafka }, options, handler) => {
      await kafka.admin.configs.alter({
        type: 'group',
        name: 'g',
        set: { 'share.auto.offset.reset': 'earliest' },
      });
      return { service: kafka.shareConsumer(SUBSCRIPTION).run({ ...options, handler }) };
    },
  ],
  'exactlyOnce()': [
    3,
    async ({ kafka }, options, handler) => {
      const consumer = kafka.consumer({ ...SUBSCRIPTION, from: 'earliest' });
      return { service: kafka.exactlyOnce(consumer, { ...options, transactionalId: 't', handler }) };
    },
  ],
  'streams()': [
    3,
    async ({ kafka, directory }, options, handler) => {
      const app = streams(kafka, { ...options, id: 'app', stateDirectory: directory });
      app.stream(input).mapAsync(handler, { name: 'calls' });
      // `start()` rejects if the application is closed first.
      await app.start().catch((error: unknown) => assert.ok(options.signal?.aborted, error as Error));
      return { service: app };
    },
  ],
};

const startSink: Start = async ({ kafka }, options, write) => ({
  service: await startConnectors({
    ...options,
    kafka,
    plugins: [defineSink({ name: 'own', doc: '', configDef: {}, open: () => ({ write }) })],
    connectors: { sink: { 'connector.class': 'own', topics: input.name, 'value.converter': 'string' } },
  }),
});

/** The services that run on the application's client. */
const ON_THE_CLIENT: Readonly<Record<string, Start>> = {
  ...Object.fromEntries(Object.entries(PROCESSORS).map(([name, [, start]]) => [name, start])),
  connectors: startSink,
  'a Connect worker': async ({ kafka }, options) => ({
    service: await startConnectWorker({ ...options, kafka, listen: { host: '127.0.0.1', port: 0 } }),
  }),
};

const SERVICES: Readonly<Record<string, Start>> = {
  ...ON_THE_CLIENT,
  'a test broker': async (_, options) => ({ service: await startBroker(options) }),
  'the scheduler': async ({ kafka, connection }, options) => {
    await kafka.producer().send(input, { key: 'k', value: 'later', delay: 3_600_000 });
    const service = new Scheduler({ ...options, connection, logger: kafka.cluster.logger });
    service.assign([input.name]);
    return { service };
  },
  'the registry': async ({ kafka, connection }, options) => {
    const { clock, logger } = kafka.cluster;
    const service = new RegistryServer({ ...options, connection, topic: 'schemas', clock, logger });
    service.checkLoaded();
    return { service };
  },
  'the mirror service': async ({ kafka, connection }, options) => {
    const { clock, random, logger } = kafka.cluster;
    const target = { image: { mirrors: new Map() } } as unknown as MirrorTarget;
    return { service: new MirrorService({ ...options, connection, target, clock, random, logger }) };
  },
};

async function createEnvironment(): Promise<Environment> {
  const stack = new AsyncDisposableStack();
  const directory = stack.use(mkdtempDisposableSync(join(tmpdir(), 'moldau-'))).path;
  const { connection } = stack.use(await startBroker({ topics: { input: 1, dead: 1 } }));
  const warnings: string[] = [];
  const logger = createLogger((level, { event }) => level !== 'info' && warnings.push(event));
  const kafka = stack.use(connect({ ...connection, logger }));
  return { kafka, connection, directory, warnings, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

const succeed = async (): Promise<void> => {};

const waitUntilRunning = (service: Service): Promise<unknown> =>
  waitUntil(() => service.status.state === 'running', { message: () => JSON.stringify(service.status) });

/** Starts a service, and then sends it one record, for which its handler throws `error`. */
async function startFailing(environment: Environment, start: Start, options: Options, error: Error) {
  let calls = 0;
  const { service } = await start(environment, options, async () => {
    calls += 1;
    throw error;
  });
  service.stopped.catch(() => {});
  await environment.kafka.producer().send(input, { key: 'k', value: 'v' });
  return { service, countCalls: () => calls };
}

async function assertFailed(service: Service, reason: RegExp): Promise<void> {
  await assert.rejects(service.stopped, reason);
  assert.match(service.status.reason!, reason);
  await service.close();
  assert.equal(service.status.state, 'failed');
}

for (const [name, start] of Object.entries(SERVICES))
  describe(name, () => {
    it('runs until it is closed, and leaves the client open', async () => {
      await using environment = await createEnvironment();
      const { service } = await start(environment, {}, succeed);
      let hasStopped = false;
      void service.stopped.then(() => (hasStopped = true));
      await waitUntilRunning(service);
      assert.equal(hasStopped, false);
      const closed = service.close();
      assert.equal(service.status.state, 'closing');
      await Promise.all([closed, service.close(), service[Symbol.asyncDispose]()]);
      assert.equal(service.status.state, 'closed');
      await service.stopped;
      assert.equal((await environment.kafka.health()).healthy, true);
      assert.deepEqual(environment.warnings, []);
    });

    it('closes when its signal is aborted, also before the start', async () => {
      await using environment = await createEnvironment();
      const stop = new AbortController();
      const { service } = await start(environment, { signal: stop.signal }, succeed);
      await waitUntilRunning(service);
      stop.abort();
      await service.stopped;
      const { service: late } = await start(environment, { signal: stop.signal }, succeed);
      await late.stopped;
      assert.deepEqual([service.status.state, late.status.state], ['closed', 'closed']);
    });
  });

for (const [name, start] of Object.entries(ON_THE_CLIENT))
  it(`closing the client closes ${name}`, async () => {
    await using environment = await createEnvironment();
    const { service } = await start(environment, {}, succeed);
    await waitUntilRunning(service);
    await environment.kafka.close();
    await service.stopped;
    assert.equal(service.status.state, 'closed');
  });

for (const [name, [defaultAttempts, start]] of Object.entries(PROCESSORS))
  describe(`a failed record of ${name}`, () => {
    const backoff = { initial: 0 };

    it("stops it after the last attempt with `onFailure: 'stop'`", async () => {
      await using environment = await createEnvironment();
      const options = { retry: { attempts: 2, backoff }, onFailure: 'stop' } as const;
      const { service, countCalls } = await startFailing(environment, start, options, new Error('down'));
      await assertFailed(service, /down/);
      assert.equal(countCalls(), 2);
    });

    it('is a dead letter after the default number of attempts', async () => {
      await using environment = await createEnvironment();
      const options = { retry: { backoff }, onFailure: deadLetter('dead') };
      const { service, countCalls } = await startFailing(environment, start, options, new Error('down'));
      const letters = environment.kafka.consumer({ assign: [{ topic: 'dead', partition: 0, offset: 0 }] });
      const { value: letter } = await letters.records().next();
      assert.equal(letter!.headers.text('moldau.dlt.attempts'), String(defaultAttempts));
      assert.equal(countCalls(), defaultAttempts);
      await service.close();
    });

    it('is skipped with a warning, and without a retry after a PermanentError', async () => {
      await using environment = await createEnvironment();
      const error = new PermanentError('invalid');
      const { service, countCalls } = await startFailing(environment, start, { onFailure: 'skip' }, error);
      await waitUntil(() => environment.warnings.length > 0);
      assert.match(environment.warnings.join(), /^(?:consumer.record_skipped|streams.record_failed)$/);
      assert.deepEqual([countCalls(), service.status.state], [1, 'running']);
      await service.close();
    });

    it('cannot have an invalid policy', async () => {
      await using environment = await createEnvironment();
      for (const options of [{ onFailure: 'ignore' }, { retry: 3 }, { retry: { attempts: 0 } }]) {
        const stopped = start(environment, options as Options, succeed).then(
          ({ service }) => service.stopped,
        );
        await assert.rejects(stopped, { code: 'INVALID_ARGUMENT' });
      }
    });
  });

it("reports the failure of the last connector through `stopped` and the client's logger", async () => {
  await using environment = await createEnvironment();
  const { service } = await startFailing(environment, startSink, {}, new Error('down'));
  await assertFailed(service, /sink: .*down/);
  assert.deepEqual(environment.warnings, ['connector.failed']);
});
