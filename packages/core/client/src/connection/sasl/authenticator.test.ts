// Tests authentication against a scripted broker. test/features/client/connection covers real brokers.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatRequest,
  newHeartbeatResponse,
} from '@moldau/protocol/messages/heartbeat';
import {
  newSaslAuthenticateResponse,
  saslAuthenticateRequest,
  type SaslAuthenticateRequest,
  saslAuthenticateResponse,
  type SaslAuthenticateResponse,
} from '@moldau/protocol/messages/sasl-authenticate';
import {
  newSaslHandshakeResponse,
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '@moldau/protocol/messages/sasl-handshake';
import {
  forEachSeed,
  ScriptedBroker,
  type Simulation,
} from '../../../test-support/scripted/scripted-broker.ts';
import type { KafkaError } from '../../errors/kafka-error.ts';
import type { KafkaConnection } from '../kafka-connection.ts';
import { openConnection } from '../open-connection.ts';
import { PendingRequest } from '../pending-request.ts';
import { Authenticator } from './authenticator.ts';
import type { OauthToken, SaslOptions } from './sasl-options.ts';

const HEARTBEAT = { request: heartbeatRequest, response: heartbeatResponse };
const HANDSHAKE = { request: saslHandshakeRequest, response: saslHandshakeResponse };
const AUTHENTICATE = { request: saslAuthenticateRequest, response: saslAuthenticateResponse };
const ADDRESS = { host: 'broker', port: 9093 };
const PLAIN: SaslOptions = { mechanism: 'PLAIN', username: 'alice', password: 'secret' };

interface Scenario {
  readonly simulation: Simulation;
  readonly broker: ScriptedBroker;
  /** The payload of each SaslAuthenticate request. */
  readonly payloads: string[];
  readonly open: (sasl: SaslOptions) => Promise<KafkaConnection>;
}

function scenario(name: string, body: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const payloads: string[] = [];
      const broker = await new ScriptedBroker(simulation, ADDRESS)
        .on(HEARTBEAT, () => newHeartbeatResponse())
        .on(HANDSHAKE, () => newSaslHandshakeResponse())
        .on(AUTHENTICATE, ({ authBytes }) => {
          payloads.push(Buffer.from(authBytes).toString());
          return newSaslAuthenticateResponse({ sessionLifetimeMs: 10_000 });
        })
        .listen();
      const { clock, random } = simulation.scheduler;
      const authenticators = new Map<SaslOptions, Authenticator>();
      // A client shares one authenticator among all its connections.
      const getAuthenticator = (sasl: SaslOptions): Authenticator => {
        const known = authenticators.get(sasl) ?? new Authenticator(sasl, clock, random, 500);
        authenticators.set(sasl, known);
        return known;
      };
      const open = (sasl: SaslOptions): Promise<KafkaConnection> =>
        openConnection({
          network: simulation.network.host('client'),
          clock,
          random,
          authenticator: getAuthenticator(sasl),
          closed: new AbortController().signal,
          clientId: 'test',
          ...ADDRESS,
          broker: 1,
          requestTimeout: 1_000,
          connectTimeout: 500,
          maxResponseBytes: 1 << 20,
          maxInFlight: 100,
          idleTimeout: 600_000,
        });
      await body({ simulation, broker, payloads, open });
    }),
  );
}

function sendHeartbeat({ scheduler: { clock } }: Simulation, connection: KafkaConnection): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const message = newHeartbeatRequest();
    const deadline = clock.monotonic() + 1_000;
    connection.submit(
      new PendingRequest(
        heartbeatRequest,
        heartbeatResponse,
        message,
        deadline,
        1_000,
        undefined,
        resolve,
        reject,
      ),
    );
  });
}

describe('authentication', () => {
  scenario(
    'is repeated before the session expires, and blocks only new requests (KIP-368)',
    async ({ simulation, broker, payloads, open }) => {
      const connection = await open(PLAIN);
      assert.deepEqual(payloads, ['\0alice\0secret']);
      const retained: (() => void)[] = [];
      broker.on<SaslAuthenticateRequest, SaslAuthenticateResponse>(AUTHENTICATE, (_, __, reply) => {
        retained.push(() => reply(newSaslAuthenticateResponse({ sessionLifetimeMs: 0 })));
        return undefined;
      });
      await simulation.sleep(8_400);
      assert.equal(retained.length, 0, 'not before 85% of the session lifetime');
      const heartbeats: Promise<unknown>[] = [];
      while (retained.length === 0) {
        heartbeats.push(sendHeartbeat(simulation, connection));
        await simulation.sleep(20);
      }
      const heartbeatCount = broker.requestedApis.filter((api) => api === 'Heartbeat').length;
      heartbeats.push(sendHeartbeat(simulation, connection));
      await simulation.sleep(100);
      assert.equal(
        broker.requestedApis.filter((api) => api === 'Heartbeat').length,
        heartbeatCount,
        'new requests are queued',
      );
      retained[0]!();
      await Promise.all(heartbeats);
      assert.equal(broker.accepted, 1);
    },
  );

  scenario(
    'leaves it to a new connection to report rejected credentials after a reauthentication',
    async ({ simulation, broker, open }) => {
      const connection = await open(PLAIN);
      broker.on(AUTHENTICATE, () =>
        newSaslAuthenticateResponse({ errorCode: ErrorCode.SASL_AUTHENTICATION_FAILED }),
      );
      await simulation.sleep(9_600);
      assert.equal(connection.open, false);
      await assert.rejects(sendHeartbeat(simulation, connection), {
        code: 'CONNECTION_FAILED',
        retriable: true,
      });
      await assert.rejects(open(PLAIN), { code: 'SASL_AUTHENTICATION_FAILED', retriable: false });
    },
  );

  scenario(
    "lists the broker's mechanisms if the configured one is unsupported",
    async ({ simulation, broker, open }) => {
      broker.on(HANDSHAKE, () =>
        newSaslHandshakeResponse({
          errorCode: ErrorCode.UNSUPPORTED_SASL_MECHANISM,
          mechanisms: ['SCRAM-SHA-512'],
        }),
      );
      await assert.rejects(open(PLAIN), {
        code: 'UNSUPPORTED_SASL_MECHANISM',
        retriable: false,
        message: /does not offer PLAIN; it offers SCRAM-SHA-512.*Set `sasl.mechanism`/,
      });
      await simulation.sleep(20);
      assert.equal(broker.connections.size, 0);
    },
  );

  scenario('never includes the password in an error', async ({ broker, open }) => {
    broker.on(AUTHENTICATE, () =>
      newSaslAuthenticateResponse({
        errorCode: ErrorCode.SASL_AUTHENTICATION_FAILED,
        errorMessage: 'no such user',
      }),
    );
    await assert.rejects(open(PLAIN), (error: Error) => {
      assert.match(error.message, /rejected user alice \(PLAIN\): no such user/);
      assert.doesNotMatch(error.message, /secret/);
      return true;
    });
  });

  scenario(
    'requests a new token when the cached one is about to expire',
    async ({ simulation, payloads, open }) => {
      let requested = 0;
      const token = (): OauthToken => ({
        value: `token-${++requested}`,
        expiresAt: simulation.scheduler.clock.now() + 90_000,
        extensions: { logicalCluster: 'lkc-1' },
      });
      const sasl: SaslOptions = { mechanism: 'OAUTHBEARER', token };
      await open(sasl);
      await simulation.sleep(60_000);
      assert.equal(payloads[0], 'n,,\u0001auth=Bearer token-1\u0001logicalCluster=lkc-1\u0001\u0001');
      assert.equal(new Set(payloads).size, 2, 'a token is reused until it nears expiry');
    },
  );

  scenario('does not reuse a token that the broker has rejected', async ({ simulation, broker, open }) => {
    let requested = 0;
    const expiresAt = simulation.scheduler.clock.now() + 3_600_000;
    const sasl: SaslOptions = {
      mechanism: 'OAUTHBEARER',
      token: () => ({ value: `t${++requested}`, expiresAt }),
    };
    broker.on(AUTHENTICATE, () =>
      newSaslAuthenticateResponse({ errorCode: requested === 1 ? ErrorCode.SASL_AUTHENTICATION_FAILED : 0 }),
    );
    await assert.rejects(open(sasl), { code: 'SASL_AUTHENTICATION_FAILED' });
    await open(sasl);
  });

  scenario(
    'sends no token or extension that would add a field to the message',
    async ({ payloads, open }) => {
      for (const token of [
        { value: 'a\u0001role=admin' },
        { value: 'a', extensions: { cluster: 'c\u0001role=admin' } },
        { value: 'a', extensions: { auth: 'Bearer b' } },
      ])
        await assert.rejects(open({ mechanism: 'OAUTHBEARER', token: () => token }), {
          code: 'INVALID_ARGUMENT',
        });
      assert.deepEqual(payloads, []);
    },
  );

  scenario(
    'a rejected token is retriable only if it has expired during the authentication',
    async ({ simulation, broker, open }) => {
      const { clock } = simulation.scheduler;
      const rejection = newSaslAuthenticateResponse({ errorCode: ErrorCode.SASL_AUTHENTICATION_FAILED });
      broker.on(
        AUTHENTICATE,
        (_message, _version, reply) => void clock.setTimer(100, () => reply(rejection)),
      );
      const openFor = (ms: number): Promise<KafkaConnection> =>
        open({ mechanism: 'OAUTHBEARER', token: () => ({ value: 'token', expiresAt: clock.now() + ms }) });
      await assert.rejects(openFor(50), { code: 'CONNECTION_FAILED', retriable: true });
      for (const ms of [-1, 60_000])
        await assert.rejects(openFor(ms), { code: 'SASL_AUTHENTICATION_FAILED', retriable: false });
    },
  );

  scenario('fails with a retriable error if the token callback throws', async ({ open }) => {
    const token = (): OauthToken => {
      throw new Error('the identity provider is down');
    };
    await assert.rejects(open({ mechanism: 'OAUTHBEARER', token }), {
      code: 'CONNECTION_FAILED',
      retriable: true,
      message: /identity provider is down/,
    });
  });

  scenario(
    'times out a hung token callback without blocking later connections',
    async ({ simulation, open }) => {
      let calls = 0;
      const token = (): Promise<OauthToken> =>
        ++calls === 1 ? new Promise(() => {}) : Promise.resolve({ value: 'token' });
      const sasl: SaslOptions = { mechanism: 'OAUTHBEARER', token };
      const expectedError = {
        code: 'CONNECTION_FAILED',
        retriable: true,
        message: /OAUTHBEARER token callback did not settle within 500 ms.*`sasl\.token` function/,
      };
      await Promise.all([
        assert.rejects(open(sasl), expectedError),
        assert.rejects(open(sasl), expectedError),
      ]);
      await simulation.sleep(500);
      assert.equal((await open(sasl)).open, true);
      assert.equal(calls, 2);
    },
  );

  scenario(
    'closes the connection if the token callback hangs during reauthentication',
    async ({ simulation, open }) => {
      let calls = 0;
      const token = (): Promise<OauthToken> =>
        ++calls === 2 ? new Promise(() => {}) : Promise.resolve({ value: 'token' });
      const connection = await open({ mechanism: 'OAUTHBEARER', token });
      await simulation.sleep(8_000);
      assert.equal(connection.open, true);
      await simulation.sleep(2_100);
      assert.equal(calls, 2);
      assert.equal(connection.open, false);
    },
  );

  scenario('caches a token that arrives after the timeout', async ({ simulation, open }) => {
    let calls = 0;
    let resolveToken: (token: OauthToken) => void = () => {};
    const token = (): Promise<OauthToken> => {
      calls++;
      return new Promise((resolve) => (resolveToken = resolve));
    };
    const sasl: SaslOptions = { mechanism: 'OAUTHBEARER', token };
    await assert.rejects(open(sasl), { code: 'CONNECTION_FAILED' });
    resolveToken({ value: 'token', expiresAt: simulation.scheduler.clock.now() + 600_000 });
    await simulation.sleep(1);
    assert.equal((await open(sasl)).open, true);
    assert.equal(calls, 1);
  });

  scenario('relays the messages of a custom mechanism', async ({ broker, payloads, open }) => {
    const received: string[] = [];
    broker.on<SaslAuthenticateRequest, SaslAuthenticateResponse>(AUTHENTICATE, ({ authBytes }) => {
      payloads.push(Buffer.from(authBytes).toString());
      return newSaslAuthenticateResponse({ authBytes: Buffer.from(`answer ${payloads.length}`) });
    });
    const connection = await open({
      mechanism: 'SIMON',
      exchange: async (where) => ({
        first: () => Buffer.from(`hello ${where}`),
        next: async (challenge) => {
          received.push(Buffer.from(challenge).toString());
          return received.length === 1 ? Buffer.from('and good bye') : undefined;
        },
      }),
    });
    assert.equal(connection.open, true);
    assert.deepEqual(payloads, ['hello broker:9093', 'and good bye']);
    assert.deepEqual(received, ['answer 1', 'answer 2']);
  });

  scenario('fails permanently if a custom mechanism throws', async ({ open }) => {
    const createOptions = (where: 'exchange' | 'first' | 'next'): SaslOptions => {
      const fail = (at: string): void => {
        if (at === where) throw new Error(`no ${at}`);
      };
      return {
        mechanism: 'SIMON',
        exchange: () => {
          fail('exchange');
          const first = (): Uint8Array => {
            fail('first');
            return Buffer.from('hello');
          };
          const next = async (): Promise<undefined> => fail('next') as undefined;
          return { first, next };
        },
      };
    };
    for (const where of ['exchange', 'first', 'next'] as const) {
      await assert.rejects(open(createOptions(where)), (error: KafkaError) => {
        assert.equal(error.code, 'SASL_AUTHENTICATION_FAILED');
        assert.equal(error.retriable, false);
        assert.match(error.message, new RegExp(`SIMON.*no ${where}`));
        return true;
      });
    }
  });

  scenario('rejects invalid options synchronously', async ({ open }) => {
    const assertRejected = (sasl: object): void => {
      assert.throws(() => open(sasl as SaslOptions), { code: 'INVALID_ARGUMENT' });
    };
    assertRejected({ mechanism: 'plain', username: 'a', password: 'b' });
    assertRejected({ mechanism: 'PLAIN', username: 'a' });
    assertRejected({ mechanism: 'OAUTHBEARER' });
    assertRejected({ mechanism: 'SIMON', exchange: 'x' });
    await Promise.resolve();
  });
});
