// Tests authentication against a scripted broker. test/client/connection covers real brokers.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatRequest,
  newHeartbeatResponse,
} from '@moldau/protocol/generated/heartbeat.ts';
import {
  newSaslAuthenticateResponse,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
  type SaslAuthenticateRequest,
  type SaslAuthenticateResponse,
} from '@moldau/protocol/generated/sasl-authenticate.ts';
import {
  newSaslHandshakeResponse,
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '@moldau/protocol/generated/sasl-handshake.ts';

import { inEachWorld, ScriptedBroker, type World } from '../../testing/scripted-broker.ts';
import type { KafkaError } from '../../errors/kafka-error.ts';
import { openConnection } from '../connect.ts';
import type { KafkaConnection } from '../kafka-connection.ts';
import { PendingRequest } from '../pending-request.ts';
import { Authenticator } from './authenticator.ts';
import type { OauthToken, SaslOptions } from './sasl-options.ts';

const HEARTBEAT = { request: heartbeatRequest, response: heartbeatResponse };
const HANDSHAKE = { request: saslHandshakeRequest, response: saslHandshakeResponse };
const AUTHENTICATE = { request: saslAuthenticateRequest, response: saslAuthenticateResponse };
const ADDRESS = { host: 'broker', port: 9093 };
const PLAIN: SaslOptions = { mechanism: 'PLAIN', username: 'alice', password: 'secret' };

interface Story {
  readonly world: World;
  readonly broker: ScriptedBroker;
  /** The payload of each SaslAuthenticate request. */
  readonly said: string[];
  readonly open: (sasl: SaslOptions) => Promise<KafkaConnection>;
}

function story(name: string, body: (story: Story) => Promise<void>): void {
  void it(name, () =>
    inEachWorld(async (world) => {
      const said: string[] = [];
      const broker = await new ScriptedBroker(world, ADDRESS)
        .on(HEARTBEAT, () => newHeartbeatResponse())
        .on(HANDSHAKE, () => newSaslHandshakeResponse())
        .on(AUTHENTICATE, ({ authBytes }) => {
          said.push(Buffer.from(authBytes).toString());
          return newSaslAuthenticateResponse({ sessionLifetimeMs: 10_000 });
        })
        .listen();
      const { clock, random } = world.scheduler;
      const authenticators = new Map<SaslOptions, Authenticator>();
      // A client shares one authenticator among all its connections.
      const authenticatorOf = (sasl: SaslOptions): Authenticator => {
        const known = authenticators.get(sasl) ?? new Authenticator(sasl, clock, random, 500);
        authenticators.set(sasl, known);
        return known;
      };
      const open = (sasl: SaslOptions): Promise<KafkaConnection> =>
        openConnection({
          network: world.network.host('client'),
          clock,
          random,
          authenticator: authenticatorOf(sasl),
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
      await body({ world, broker, said, open });
    }),
  );
}

function beat({ scheduler: { clock } }: World, connection: KafkaConnection): Promise<unknown> {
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
  story(
    'is repeated before the session expires, and blocks only new requests (KIP-368)',
    async ({ world, broker, said, open }) => {
      const connection = await open(PLAIN);
      assert.deepEqual(said, ['\0alice\0secret']);
      const kept: (() => void)[] = [];
      broker.on<SaslAuthenticateRequest, SaslAuthenticateResponse>(AUTHENTICATE, (_, __, reply) => {
        kept.push(() => reply(newSaslAuthenticateResponse({ sessionLifetimeMs: 0 })));
        return undefined;
      });
      await world.sleep(8_400);
      assert.equal(kept.length, 0, 'not before 85% of the session lifetime');
      const beats: Promise<unknown>[] = [];
      while (kept.length === 0) {
        beats.push(beat(world, connection));
        await world.sleep(20);
      }
      const came = broker.asked.filter((api) => api === 'Heartbeat').length;
      beats.push(beat(world, connection));
      await world.sleep(100);
      assert.equal(broker.asked.filter((api) => api === 'Heartbeat').length, came, 'new requests are queued');
      kept[0]!();
      await Promise.all(beats);
      assert.equal(broker.accepted, 1);
    },
  );

  story('closes the connection if reauthentication fails', async ({ world, broker, open }) => {
    const connection = await open(PLAIN);
    broker.on(AUTHENTICATE, () =>
      newSaslAuthenticateResponse({ errorCode: ErrorCode.SASL_AUTHENTICATION_FAILED }),
    );
    await world.sleep(9_600);
    assert.equal(connection.open, false);
    await assert.rejects(beat(world, connection), { code: 'SASL_AUTHENTICATION_FAILED', retriable: false });
  });

  story('lists the broker\'s mechanisms if the configured one is unsupported', async ({ world, broker, open }) => {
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
    await world.sleep(20);
    assert.equal(broker.connections.size, 0);
  });

  story('never includes the password in an error', async ({ broker, open }) => {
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

  story('requests a new token when the cached one is about to expire', async ({ world, said, open }) => {
    let asked = 0;
    const token = (): OauthToken => ({
      value: `token-${++asked}`,
      expiresAt: world.scheduler.clock.now() + 90_000,
      extensions: { logicalCluster: 'lkc-1' },
    });
    const sasl: SaslOptions = { mechanism: 'OAUTHBEARER', token };
    await open(sasl);
    await world.sleep(60_000);
    assert.equal(said[0], 'n,,\u0001auth=Bearer token-1\u0001logicalCluster=lkc-1\u0001\u0001');
    assert.equal(new Set(said).size, 2, 'a token is reused until it nears expiry');
  });

  story('fails with a retriable error if the token callback throws', async ({ open }) => {
    const token = (): OauthToken => {
      throw new Error('the identity provider is down');
    };
    await assert.rejects(open({ mechanism: 'OAUTHBEARER', token }), {
      code: 'CONNECTION_FAILED',
      retriable: true,
      message: /identity provider is down/,
    });
  });

  story(
    'times out a hung token callback without blocking later connections',
    async ({ world, open }) => {
      let calls = 0;
      const token = (): Promise<OauthToken> =>
        ++calls === 1 ? new Promise(() => {}) : Promise.resolve({ value: 'token' });
      const sasl: SaslOptions = { mechanism: 'OAUTHBEARER', token };
      const late = {
        code: 'CONNECTION_FAILED',
        retriable: true,
        message: /OAUTHBEARER token callback did not settle within 500 ms.*`sasl\.token` function/,
      };
      await Promise.all([assert.rejects(open(sasl), late), assert.rejects(open(sasl), late)]);
      await world.sleep(500);
      assert.equal((await open(sasl)).open, true);
      assert.equal(calls, 2);
    },
  );

  story(
    'closes the connection if the token callback hangs during reauthentication',
    async ({ world, open }) => {
      let calls = 0;
      const token = (): Promise<OauthToken> =>
        ++calls === 2 ? new Promise(() => {}) : Promise.resolve({ value: 'token' });
      const connection = await open({ mechanism: 'OAUTHBEARER', token });
      await world.sleep(8_000);
      assert.equal(connection.open, true);
      await world.sleep(2_100);
      assert.equal(calls, 2);
      assert.equal(connection.open, false);
    },
  );

  story(
    'caches a token that arrives after the timeout',
    async ({ world, open }) => {
      let calls = 0;
      let give: (token: OauthToken) => void = () => {};
      const token = (): Promise<OauthToken> => {
        calls++;
        return new Promise((resolve) => (give = resolve));
      };
      const sasl: SaslOptions = { mechanism: 'OAUTHBEARER', token };
      await assert.rejects(open(sasl), { code: 'CONNECTION_FAILED' });
      give({ value: 'token', expiresAt: world.scheduler.clock.now() + 600_000 });
      await world.sleep(1);
      assert.equal((await open(sasl)).open, true);
      assert.equal(calls, 1);
    },
  );

  story(
    'relays the messages of a custom mechanism',
    async ({ broker, said, open }) => {
      const heard: string[] = [];
      broker.on<SaslAuthenticateRequest, SaslAuthenticateResponse>(AUTHENTICATE, ({ authBytes }) => {
        said.push(Buffer.from(authBytes).toString());
        return newSaslAuthenticateResponse({ authBytes: Buffer.from(`answer ${said.length}`) });
      });
      const connection = await open({
        mechanism: 'SIMON',
        exchange: async (where) => ({
          first: () => Buffer.from(`hello ${where}`),
          next: async (challenge) => {
            heard.push(Buffer.from(challenge).toString());
            return heard.length === 1 ? Buffer.from('and good bye') : undefined;
          },
        }),
      });
      assert.equal(connection.open, true);
      assert.deepEqual(said, ['hello broker:9093', 'and good bye']);
      assert.deepEqual(heard, ['answer 1', 'answer 2']);
    },
  );

  story('fails permanently if a custom mechanism throws', async ({ open }) => {
    const login = (where: 'exchange' | 'first' | 'next'): SaslOptions => {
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
      await assert.rejects(open(login(where)), (error: KafkaError) => {
        assert.equal(error.code, 'SASL_AUTHENTICATION_FAILED');
        assert.equal(error.retriable, false);
        assert.match(error.message, new RegExp(`SIMON.*no ${where}`));
        return true;
      });
    }
  });

  story('rejects invalid options synchronously', async ({ open }) => {
    const refused = (sasl: object): void => {
      assert.throws(() => open(sasl as SaslOptions), { code: 'INVALID_ARGUMENT' });
    };
    refused({ mechanism: 'plain', username: 'a', password: 'b' });
    refused({ mechanism: 'PLAIN', username: 'a' });
    refused({ mechanism: 'OAUTHBEARER' });
    refused({ mechanism: 'SIMON', exchange: 'x' });
    await Promise.resolve();
  });
});
