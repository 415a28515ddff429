// Tests one connection against a scripted broker, over a network that splits the byte stream at random.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersion,
  newApiVersionsResponse,
} from '@moldau/protocol/messages/api-versions';
import {
  heartbeatRequest,
  type HeartbeatRequest,
  heartbeatResponse,
  type HeartbeatResponse,
  newHeartbeatRequest,
  newHeartbeatResponse,
} from '@moldau/protocol/messages/heartbeat';
import {
  forEachSeed,
  type Reply,
  ScriptedBroker,
  type Simulation,
} from '../../test-support/scripted/scripted-broker.ts';
import { KafkaError } from '../errors/kafka-error.ts';
import type { KafkaConnection } from './kafka-connection.ts';
import { type ConnectOptions, openConnection } from './open-connection.ts';
import { PendingRequest, type PendingRequestOptions } from './pending-request.ts';

const HEARTBEAT = { request: heartbeatRequest, response: heartbeatResponse };
const VERSIONS = { request: apiVersionsRequest, response: apiVersionsResponse };
const ADDRESS = { host: 'broker', port: 9092 };

interface Scenario {
  readonly simulation: Simulation;
  readonly broker: ScriptedBroker;
  readonly open: (options?: Partial<ConnectOptions>) => Promise<KafkaConnection>;
}

function scenario(name: string, body: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const broker = new ScriptedBroker(simulation, ADDRESS);
      broker.on(HEARTBEAT, ({ generationId }) => newHeartbeatResponse({ errorCode: generationId }));
      await broker.listen();
      const open = (options: Partial<ConnectOptions> = {}): Promise<KafkaConnection> =>
        openConnection({
          network: simulation.network.host('client'),
          clock: simulation.scheduler.clock,
          random: simulation.scheduler.random,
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
      await body({ simulation, broker, open });
    }),
  );
}

/** Sends a heartbeat. Returns the number that the broker echoed, or the error code. */
function sendHeartbeat(
  { scheduler: { clock } }: Simulation,
  connection: KafkaConnection,
  generationId: number,
  timeout = 1_000,
  options?: PendingRequestOptions,
): Promise<number | string> {
  return new Promise((resolve, reject) => {
    const wait = timeout + (options?.brokerWaitMs ?? 0);
    const request = new PendingRequest(
      heartbeatRequest,
      heartbeatResponse,
      newHeartbeatRequest({ generationId }),
      clock.monotonic() + wait,
      wait,
      options,
      (response: { message?: HeartbeatResponse }) => resolve(response.message?.errorCode ?? 'sent'),
      (error) => (error instanceof KafkaError ? resolve(error.code) : reject(error)),
    );
    const timer = clock.setTimer(wait, () => request.rejectWithTimeout());
    request.onSettled = () => timer.cancel();
    connection.submit(request);
  });
}

/** Makes the broker withhold its responses. Returns functions that send them. */
function withholdResponses(broker: ScriptedBroker): (() => void)[] {
  const withheld: (() => void)[] = [];
  broker.on<HeartbeatRequest, HeartbeatResponse>(
    HEARTBEAT,
    ({ generationId }, _, reply: Reply<HeartbeatResponse>) => {
      withheld.push(() => reply(newHeartbeatResponse({ errorCode: generationId })));
      return undefined;
    },
  );
  return withheld;
}

describe('a connection', () => {
  scenario('matches pipelined requests to their responses', async ({ simulation, open }) => {
    const connection = await open({ maxInFlight: 7 });
    const numbers = Array.from({ length: 60 }, (_, index) => index);
    assert.deepEqual(
      await Promise.all(numbers.map((id) => sendHeartbeat(simulation, connection, id))),
      numbers,
    );
    assert.equal(connection.load, 0);
  });

  scenario('respects maxInFlight', async ({ simulation, broker, open }) => {
    const withheld = withholdResponses(broker);
    const connection = await open({ maxInFlight: 2 });
    const responses = [1, 2, 3].map((id) => sendHeartbeat(simulation, connection, id));
    await simulation.sleep(50);
    assert.equal(withheld.length, 2);
    withheld.shift()!();
    await simulation.sleep(50);
    for (const response of withheld) response();
    assert.deepEqual(await Promise.all(responses), [1, 2, 3]);
  });

  scenario('fails in-flight and later requests after a disconnect', async ({ simulation, broker, open }) => {
    withholdResponses(broker);
    const connection = await open();
    const waiting = [sendHeartbeat(simulation, connection, 1), sendHeartbeat(simulation, connection, 2)];
    await simulation.sleep(20);
    simulation.network.resetConnections('client', 'broker');
    assert.deepEqual(await Promise.all(waiting), ['CONNECTION_FAILED', 'CONNECTION_FAILED']);
    assert.equal(await sendHeartbeat(simulation, connection, 3), 'CONNECTION_FAILED');
    assert.equal(connection.open, false);
  });

  scenario(
    'stays open after a request times out or is aborted, and discards the late response',
    async ({ simulation, broker, open }) => {
      const withheld = withholdResponses(broker);
      const connection = await open();
      const signal = new AbortController();
      const shortTimeout = sendHeartbeat(simulation, connection, 1, 100);
      const aborted = sendHeartbeat(simulation, connection, 2, 1_000, { signal: signal.signal });
      const normal = sendHeartbeat(simulation, connection, 3);
      assert.equal(await shortTimeout, 'TIMED_OUT');
      signal.abort();
      assert.equal(await aborted, 'ABORTED');
      for (const response of withheld) response();
      assert.equal(await normal, 3);
      assert.equal(connection.open, true);
    },
  );

  scenario('closes when the broker stops responding', async ({ simulation, broker, open }) => {
    withholdResponses(broker);
    const connection = await open();
    const first = sendHeartbeat(simulation, connection, 1);
    await simulation.sleep(900);
    const second = sendHeartbeat(simulation, connection, 2);
    assert.deepEqual(await Promise.all([first, second]), ['TIMED_OUT', 'CONNECTION_FAILED']);
    await simulation.sleep(20);
    assert.equal(broker.connections.size, 0);
  });

  scenario(
    'extends the timeout for a long poll and restarts it for the next request',
    async ({ simulation, broker, open }) => {
      const withheld = withholdResponses(broker);
      const connection = await open();
      const held = sendHeartbeat(simulation, connection, 1, 1_000, { brokerWaitMs: 5_000 });
      const queued = sendHeartbeat(simulation, connection, 2, 2_000);
      assert.equal(await queued, 'TIMED_OUT');
      await simulation.sleep(3_500);
      withheld.shift()!();
      assert.equal(await held, 1);
      // The timeout of the second request starts only now.
      await simulation.sleep(900);
      withheld.shift()!();
      await simulation.sleep(50);
      assert.deepEqual([connection.open, connection.load], [true, 0]);
    },
  );

  scenario('stops sending while throttled (KIP-219)', async ({ simulation, broker, open }) => {
    broker.on(HEARTBEAT, () => newHeartbeatResponse({ throttleTimeMs: 300 }));
    const connection = await open();
    await sendHeartbeat(simulation, connection, 1);
    const before = simulation.scheduler.clock.monotonic();
    const next = sendHeartbeat(simulation, connection, 2);
    await simulation.sleep(250);
    assert.equal(broker.requestedApis.length, 1);
    await next;
    assert.ok(simulation.scheduler.clock.monotonic() - before >= 299);
  });

  scenario('completes a noResponse request once it is written', async ({ simulation, broker, open }) => {
    broker.on(HEARTBEAT, ({ generationId }) =>
      generationId === 1 ? undefined : newHeartbeatResponse({ errorCode: generationId }),
    );
    const connection = await open();
    const responses = [
      sendHeartbeat(simulation, connection, 4),
      sendHeartbeat(simulation, connection, 1, 1_000, { noResponse: true }),
      sendHeartbeat(simulation, connection, 5),
    ];
    assert.deepEqual(await Promise.all(responses), [4, 'sent', 5]);
    assert.equal(broker.requestedApis.length, 3);
  });

  scenario('closes without an error after idleTimeout', async ({ simulation, broker, open }) => {
    const connection = await open({ idleTimeout: 5_000 });
    await simulation.sleep(4_000);
    assert.equal(await sendHeartbeat(simulation, connection, 1), 1);
    await simulation.sleep(4_900);
    assert.equal(connection.open, true);
    await simulation.sleep(200);
    assert.deepEqual([connection.open, connection.closedByClient, broker.connections.size], [false, true, 0]);
  });

  scenario(
    'never sends a queued request that has timed out, and fails the queued ones on close',
    async ({ simulation, broker, open }) => {
      const withheld = withholdResponses(broker);
      const connection = await open({ maxInFlight: 1 });
      const responses = [1, 2, 3, 4].map((id) =>
        sendHeartbeat(simulation, connection, id, id === 2 ? 100 : 1_000),
      );
      await simulation.sleep(200);
      withheld.shift()!();
      await simulation.sleep(100);
      simulation.network.resetConnections('client', 'broker');
      assert.deepEqual(await Promise.all(responses), [
        1,
        'TIMED_OUT',
        'CONNECTION_FAILED',
        'CONNECTION_FAILED',
      ]);
      assert.equal((broker.received.at(-1)!.message as HeartbeatRequest).generationId, 3);
    },
  );

  scenario(
    'sends the queued requests after a response that it cannot decode',
    async ({ simulation, broker, open }) => {
      broker.on(HEARTBEAT, ({ generationId }, _, reply) => {
        reply(newHeartbeatResponse({ errorCode: generationId }), generationId === 1 ? 0 : undefined);
      });
      const connection = await open({ maxInFlight: 1 });
      const responses = [1, 2].map((id) => sendHeartbeat(simulation, connection, id));
      assert.deepEqual(await Promise.all(responses), ['PROTOCOL_ERROR', 2]);
    },
  );

  scenario('closes on an unexpected correlation id', async ({ simulation, broker, open }) => {
    broker.on<HeartbeatRequest, HeartbeatResponse>(HEARTBEAT, (_, __, ___, connection) => {
      connection.write([Uint8Array.of(0, 0, 0, 4, 0, 0, 77, 77)]);
      return undefined;
    });
    const connection = await open();
    assert.equal(await sendHeartbeat(simulation, connection, 1), 'PROTOCOL_ERROR');
    assert.equal(connection.open, false);
  });

  scenario('negotiates the version and rejects an unsupported one', async ({ simulation, broker, open }) => {
    broker.on(VERSIONS, () => broker.apiVersions({ 12: 1 }));
    const connection = await open();
    assert.equal(await sendHeartbeat(simulation, connection, 1), 1);
    assert.equal(broker.received.at(-1)?.version, 1);
    assert.equal(
      await sendHeartbeat(simulation, connection, 1, 1_000, { minVersion: 2 }),
      'UNSUPPORTED_BY_BROKER',
    );
  });
});

describe('the handshake', () => {
  scenario(
    'falls back when the broker returns UNSUPPORTED_VERSION in version 0 (KIP-511)',
    async ({ simulation, broker, open }) => {
      broker.on(VERSIONS, (_, version, reply) => {
        if (version <= 2) return broker.apiVersions({ 18: 2 });
        const apiKeys = [newApiVersion({ apiKey: 18, minVersion: 0, maxVersion: 2 })];
        reply(newApiVersionsResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION, apiKeys }), 0);
        return undefined;
      });
      assert.equal(await sendHeartbeat(simulation, await open(), 4), 4);
      assert.deepEqual(
        broker.received.map(({ version }) => version),
        [5, 2, 4],
      );
      assert.equal(broker.accepted, 1);
    },
  );

  scenario('falls back when the broker closes the connection', async ({ simulation, broker, open }) => {
    broker.on(VERSIONS, (_, version, __, connection) => {
      if (version === 0) return broker.apiVersions();
      connection.end();
      return undefined;
    });
    assert.equal(await sendHeartbeat(simulation, await open(), 4), 4);
    assert.deepEqual(
      broker.received.map(({ version }) => version),
      [5, 3, 0, 5, 3, 0, 4],
    );
  });

  scenario('does not keep the fallback for a broker that was restarting', async ({ broker, open }) => {
    broker.on(VERSIONS, (_, __, ___, connection) => {
      if (broker.accepted > 2) return broker.apiVersions();
      connection.end();
      return undefined;
    });
    await open();
    assert.deepEqual(
      broker.received.map(({ version }) => version),
      [5, 3, 0, 5],
    );
  });

  scenario('times out without leaking the connection', async ({ simulation, broker, open }) => {
    broker.on(VERSIONS, () => undefined);
    await assert.rejects(open(), { code: 'CONNECTION_FAILED', retriable: true, message: /within 500 ms/ });
    await simulation.sleep(20);
    assert.equal(broker.connections.size, 0);
  });

  scenario('fails with a hint when the connection is refused', async ({ open }) => {
    await assert.rejects(open({ port: 1 }), {
      code: 'CONNECTION_FAILED',
      message:
        /cannot connect to broker:1: connection refused \(ECONNREFUSED\).*Check that the broker is running/,
    });
  });
});
