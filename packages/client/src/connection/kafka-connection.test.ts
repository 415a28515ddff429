// Tests one connection against a scripted broker, over a network that splits the byte stream at random.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersion,
  newApiVersionsResponse,
} from '@moldau/protocol/generated/api-versions.ts';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatRequest,
  newHeartbeatResponse,
  type HeartbeatRequest,
  type HeartbeatResponse,
} from '@moldau/protocol/generated/heartbeat.ts';

import { KafkaError } from '../errors/kafka-error.ts';
import { inEachWorld, ScriptedBroker, type Reply, type World } from '../testing/scripted-broker.ts';
import { openConnection, type ConnectOptions } from './connect.ts';
import type { KafkaConnection } from './kafka-connection.ts';
import { PendingRequest, type PendingRequestOptions } from './pending-request.ts';

const HEARTBEAT = { request: heartbeatRequest, response: heartbeatResponse };
const VERSIONS = { request: apiVersionsRequest, response: apiVersionsResponse };
const ADDRESS = { host: 'broker', port: 9092 };

interface Story {
  readonly world: World;
  readonly broker: ScriptedBroker;
  readonly open: (options?: Partial<ConnectOptions>) => Promise<KafkaConnection>;
}

function story(name: string, body: (story: Story) => Promise<void>): void {
  void it(name, () =>
    inEachWorld(async (world) => {
      const broker = new ScriptedBroker(world, ADDRESS);
      broker.on(HEARTBEAT, ({ generationId }) => newHeartbeatResponse({ errorCode: generationId }));
      await broker.listen();
      const open = (options: Partial<ConnectOptions> = {}): Promise<KafkaConnection> =>
        openConnection({
          network: world.network.host('client'),
          clock: world.scheduler.clock,
          random: world.scheduler.random,
          authenticator: undefined,
          closed: new AbortController().signal,
          clientId: 'test',
          ...ADDRESS,
          broker: 1,
          requestTimeout: 1_000,
          connectTimeout: 500,
          maxResponseBytes: 1 << 20,
          maxInFlight: 100,
          idleTimeout: 60_000,
          ...options,
        });
      await body({ world, broker, open });
    }),
  );
}

/** Sends a heartbeat. Returns the number that the broker echoed, or the error code. */
function beat(
  { scheduler: { clock } }: World,
  connection: KafkaConnection,
  generationId: number,
  timeout = 1_000,
  options?: PendingRequestOptions,
): Promise<number | string> {
  return new Promise((resolve, reject) => {
    const wait = timeout + (options?.brokerWaits ?? 0);
    const request = new PendingRequest(
      heartbeatRequest,
      heartbeatResponse,
      newHeartbeatRequest({ generationId }),
      clock.monotonic() + wait,
      wait,
      options,
      (answer: { message?: HeartbeatResponse }) => resolve(answer.message?.errorCode ?? 'sent'),
      (error) => (error instanceof KafkaError ? resolve(error.code) : reject(error)),
    );
    const timer = clock.setTimer(wait, () => request.timedOut());
    request.onSettled = () => timer.cancel();
    connection.submit(request);
  });
}

/** Makes the broker withhold its responses. Returns functions that send them. */
function holdBack(broker: ScriptedBroker): (() => void)[] {
  const kept: (() => void)[] = [];
  broker.on<HeartbeatRequest, HeartbeatResponse>(
    HEARTBEAT,
    ({ generationId }, _, reply: Reply<HeartbeatResponse>) => {
      kept.push(() => reply(newHeartbeatResponse({ errorCode: generationId })));
      return undefined;
    },
  );
  return kept;
}

describe('a connection', () => {
  story('matches pipelined requests to their responses', async ({ world, open }) => {
    const connection = await open({ maxInFlight: 7 });
    const numbers = Array.from({ length: 60 }, (_, index) => index);
    assert.deepEqual(await Promise.all(numbers.map((each) => beat(world, connection, each))), numbers);
    assert.equal(connection.load, 0);
  });

  story('respects maxInFlight', async ({ world, broker, open }) => {
    const kept = holdBack(broker);
    const connection = await open({ maxInFlight: 2 });
    const answers = [1, 2, 3].map((each) => beat(world, connection, each));
    await world.sleep(50);
    assert.equal(kept.length, 2);
    kept.shift()!();
    await world.sleep(50);
    for (const answer of kept) answer();
    assert.deepEqual(await Promise.all(answers), [1, 2, 3]);
  });

  story('fails in-flight and later requests after a disconnect', async ({ world, broker, open }) => {
    holdBack(broker);
    const connection = await open();
    const waiting = [beat(world, connection, 1), beat(world, connection, 2)];
    await world.sleep(20);
    world.network.cut('client', 'broker');
    assert.deepEqual(await Promise.all(waiting), ['CONNECTION_FAILED', 'CONNECTION_FAILED']);
    assert.equal(await beat(world, connection, 3), 'CONNECTION_FAILED');
    assert.equal(connection.open, false);
  });

  story(
    'stays open after a request times out or is aborted, and discards the late response',
    async ({ world, broker, open }) => {
      const kept = holdBack(broker);
      const connection = await open();
      const signal = new AbortController();
      const hasty = beat(world, connection, 1, 100);
      const aborted = beat(world, connection, 2, 1_000, { signal: signal.signal });
      const patient = beat(world, connection, 3);
      assert.equal(await hasty, 'TIMED_OUT');
      signal.abort();
      assert.equal(await aborted, 'ABORTED');
      for (const answer of kept) answer();
      assert.equal(await patient, 3);
      assert.equal(connection.open, true);
    },
  );

  story('closes when the broker stops responding', async ({ world, broker, open }) => {
    holdBack(broker);
    const connection = await open();
    const first = beat(world, connection, 1);
    await world.sleep(900);
    const second = beat(world, connection, 2);
    assert.deepEqual(await Promise.all([first, second]), ['TIMED_OUT', 'CONNECTION_FAILED']);
    await world.sleep(20);
    assert.equal(broker.connections.size, 0);
  });

  story(
    'extends the timeout for a long poll and restarts it for the next request',
    async ({ world, broker, open }) => {
      const kept = holdBack(broker);
      const connection = await open();
      const held = beat(world, connection, 1, 1_000, { brokerWaits: 5_000 });
      const behind = beat(world, connection, 2, 2_000);
      assert.equal(await behind, 'TIMED_OUT');
      await world.sleep(3_500);
      kept.shift()!();
      assert.equal(await held, 1);
      // The timeout of the second request starts only now.
      await world.sleep(900);
      kept.shift()!();
      await world.sleep(50);
      assert.deepEqual([connection.open, connection.load], [true, 0]);
    },
  );

  story('stops sending while throttled (KIP-219)', async ({ world, broker, open }) => {
    broker.on(HEARTBEAT, () => newHeartbeatResponse({ throttleTimeMs: 300 }));
    const connection = await open();
    await beat(world, connection, 1);
    const before = world.scheduler.clock.monotonic();
    const next = beat(world, connection, 2);
    await world.sleep(250);
    assert.equal(broker.asked.length, 1);
    await next;
    assert.ok(world.scheduler.clock.monotonic() - before >= 299);
  });

  story('completes a noResponse request once it is written', async ({ world, broker, open }) => {
    broker.on(HEARTBEAT, ({ generationId }) =>
      generationId === 1 ? undefined : newHeartbeatResponse({ errorCode: generationId }),
    );
    const connection = await open();
    const answers = [
      beat(world, connection, 4),
      beat(world, connection, 1, 1_000, { noResponse: true }),
      beat(world, connection, 5),
    ];
    assert.deepEqual(await Promise.all(answers), [4, 'sent', 5]);
    assert.equal(broker.asked.length, 3);
  });

  story('closes without an error after idleTimeout', async ({ world, broker, open }) => {
    const connection = await open({ idleTimeout: 5_000 });
    await world.sleep(4_000);
    assert.equal(await beat(world, connection, 1), 1);
    await world.sleep(4_900);
    assert.equal(connection.open, true);
    await world.sleep(200);
    assert.deepEqual([connection.open, connection.onPurpose, broker.connections.size], [false, true, 0]);
  });

  story('closes on an unexpected correlation id', async ({ world, broker, open }) => {
    broker.on<HeartbeatRequest, HeartbeatResponse>(HEARTBEAT, (_, __, ___, connection) => {
      connection.write([Uint8Array.of(0, 0, 0, 4, 0, 0, 77, 77)]);
      return undefined;
    });
    const connection = await open();
    assert.equal(await beat(world, connection, 1), 'PROTOCOL_ERROR');
    assert.equal(connection.open, false);
  });

  story('negotiates the version and rejects an unsupported one', async ({ world, broker, open }) => {
    broker.on(VERSIONS, () => broker.apiVersions({ 12: 1 }));
    const connection = await open();
    assert.equal(await beat(world, connection, 1), 1);
    assert.equal(broker.seen.at(-1)?.version, 1);
    assert.equal(await beat(world, connection, 1, 1_000, { minVersion: 2 }), 'UNSUPPORTED_BY_BROKER');
  });
});

describe('the handshake', () => {
  story(
    'falls back when the broker returns UNSUPPORTED_VERSION in version 0 (KIP-511)',
    async ({ world, broker, open }) => {
      broker.on(VERSIONS, (_, version, reply) => {
        if (version <= 2) return broker.apiVersions({ 18: 2 });
        const apiKeys = [newApiVersion({ apiKey: 18, minVersion: 0, maxVersion: 2 })];
        reply(newApiVersionsResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION, apiKeys }), 0);
        return undefined;
      });
      assert.equal(await beat(world, await open(), 4), 4);
      assert.deepEqual(
        broker.seen.map(({ version }) => version),
        [5, 2, 4],
      );
      assert.equal(broker.accepted, 1);
    },
  );

  story('falls back when the broker closes the connection', async ({ world, broker, open }) => {
    broker.on(VERSIONS, (_, version, __, connection) => {
      if (version === 0) return broker.apiVersions();
      connection.end();
      return undefined;
    });
    assert.equal(await beat(world, await open(), 4), 4);
    assert.deepEqual(
      broker.seen.map(({ version }) => version),
      [5, 3, 0, 4],
    );
  });

  story('times out without leaking the connection', async ({ world, broker, open }) => {
    broker.on(VERSIONS, () => undefined);
    await assert.rejects(open(), { code: 'CONNECTION_FAILED', retriable: true, message: /within 500 ms/ });
    await world.sleep(20);
    assert.equal(broker.connections.size, 0);
  });

  story('fails with a hint when the connection is refused', async ({ open }) => {
    await assert.rejects(open({ port: 1 }), {
      code: 'CONNECTION_FAILED',
      message:
        /cannot connect to broker:1: connection refused \(ECONNREFUSED\).*Check that the broker is running/,
    });
  });
});
