// Tests TLS and SASL against the broker selected in secured-broker.ts, including the error message for each
// misconfiguration.
import assert from 'node:assert/strict';
import { after, before, describe, it, type TestContext } from 'node:test';
import { connect } from '@moldau/client';
import { createAdmin } from '@moldau/client/admin';
import { openCluster, type OpenCluster } from '@moldau/client/cluster';
import type { ClusterOptions } from '@moldau/client/test-support/internals';
import { connectionChannel, type ConnectionMessage } from '@moldau/client/diagnostics';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import { TcpProxy } from '@moldau/runtime/test-support';
import { isSkippable } from '../../../harness/missing-tool.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';
import { selectedBroker } from './secured-broker.ts';
import { SESSION_MS, type SecuredKafka } from './secured-kafka.ts';

const FIND = { request: findCoordinatorRequest, response: findCoordinatorResponse };
const BOB = 'bob-secret, =';
/** For the failures that the client retries until its timeout. */
const SHORT_TIMEOUT = { requestTimeout: 5000 };
const VERSIONS = ['TLSv1.2', 'TLSv1.3'] as const;

let kafka: SecuredKafka | undefined;
let skipReason = '';

before(async () => {
  try {
    kafka = await selectedBroker.start();
    await addScramUser(kafka.plain, 'bob', BOB);
  } catch (error) {
    if (!isSkippable(error)) throw error;
    skipReason = (error as Error).message;
  }
});
after(() => kafka?.close());

/** Defines a test that is skipped if the broker could not be started. */
function secured(name: string, body: (kafka: SecuredKafka) => Promise<void>): void {
  void it(name, async (t: TestContext) => {
    if (kafka === undefined) t.skip(skipReason);
    else await body(kafka);
  });
}

async function withCluster<T>(
  options: ClusterOptions,
  body: (cluster: OpenCluster) => Promise<T>,
): Promise<T> {
  await using cluster = openCluster({ requestTimeout: DEFAULT_TIMEOUT_MS, ...options });
  return await body(cluster);
}

const assertConnects = (options: ClusterOptions): Promise<void> =>
  withCluster(options, async (cluster) => {
    await cluster.allTopics();
    // Every kind of connection to the advertised broker uses the same security options.
    const [id] = cluster.image.brokers.keys();
    for (const connectionKey of ['main', 'fetch 0', 'group'] as const) {
      const { message } = await cluster.request(
        id!,
        FIND,
        newFindCoordinatorRequest({ coordinatorKeys: ['g'] }),
        {
          minVersion: 4,
          connectionKey,
        },
      );
      assert.equal(message.coordinators.length, 1);
    }
  });

const assertFails = (options: ClusterOptions, code: string, message: RegExp): Promise<void> =>
  assert.rejects(
    withCluster(options, (cluster) => cluster.allTopics()),
    (error: Error & { code?: string }) => {
      assert.equal(error.code, code, error.message);
      assert.match(error.message, message);
      return true;
    },
  );

/** Sends one request per mechanism, because Kafka allows each user only once per request. */
async function addScramUser(plain: string, user: string, password: string): Promise<void> {
  await using cluster = openCluster({ brokers: [plain] });
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)
    await createAdmin(cluster).users.set({ user, password, mechanism, iterations: 8192 });
}

describe('TLS', () => {
  secured('connects when the CA is configured', ({ tls, certificates: { ca } }) =>
    assertConnects({ brokers: [tls], tls: { ca } }),
  );
  for (const version of VERSIONS) {
    const only = { minVersion: version, maxVersion: version };
    secured(`presents a client certificate with ${version}`, ({ mutualTls, certificates: { ca, client } }) =>
      assertConnects({ brokers: [mutualTls], tls: { ca, ...client, ...only } }),
    );
  }
  secured('reports an unknown CA', ({ tls }) =>
    assertFails(
      { brokers: [tls], tls: true },
      'CONNECTION_FAILED',
      /(unknown CA|untrusted CA).*tls: \{ ca \}/,
    ),
  );
  secured('reports a host name mismatch', ({ tls, certificates: { ca } }) =>
    assertFails(
      { brokers: [tls], tls: { ca, servername: 'kafka.example' } },
      'CONNECTION_FAILED',
      /another host name.*servername/,
    ),
  );
  secured('reports an expired certificate', ({ expiredTls, certificates: { ca } }) =>
    assertFails(
      { brokers: [expiredTls], tls: { ca } },
      'CONNECTION_FAILED',
      /certificate has expired.*clock/,
    ),
  );
  secured('reports a plaintext port', ({ plain, certificates: { ca } }) =>
    assertFails(
      { brokers: [plain], tls: { ca }, ...SHORT_TIMEOUT },
      'TIMED_OUT',
      /closed the connection during the TLS handshake.*remove the `tls` option/,
    ),
  );
  secured('reports that the port requires TLS', ({ tls }) =>
    assertFails({ brokers: [tls] }, 'PROTOCOL_ERROR', /uses TLS.*`tls: true`/),
  );
  secured('reports a missing client certificate', ({ mutualTls, certificates: { ca } }) =>
    assertFails(
      { brokers: [mutualTls], tls: { ca } },
      'CONNECTION_FAILED',
      /client certificate.*tls: \{ cert, key \}/,
    ),
  );
  secured(
    'reports an untrusted client certificate',
    ({ mutualTls, alertsOnUntrustedCertificate, certificates: { ca, untrusted } }) => {
      const options = { brokers: [mutualTls], tls: { ca, ...untrusted } };
      return alertsOnUntrustedCertificate
        ? assertFails(options, 'CONNECTION_FAILED', /client certificate/)
        : assertFails(
            { ...options, ...SHORT_TIMEOUT },
            'TIMED_OUT',
            /closed the connection.*client certificates.*tls: \{ cert, key \}/,
          );
    },
  );
  it('reports an unreadable certificate', () => {
    assert.throws(() => openCluster({ brokers: ['x:1'], tls: { ca: 'ca.pem', cert: 'nonsense' } }), {
      code: 'INVALID_ARGUMENT',
      message: /PEM text or bytes/,
    });
  });
});

describe('SASL', () => {
  const saslOptions: [string, ClusterOptions['sasl']][] = [
    ['PLAIN', { mechanism: 'PLAIN', username: 'alice', password: 'alice-secret' }],
    ['SCRAM-SHA-256', { mechanism: 'SCRAM-SHA-256', username: 'bob', password: BOB }],
    ['SCRAM-SHA-512', { mechanism: 'SCRAM-SHA-512', username: 'bob', password: BOB }],
    ['OAUTHBEARER', { mechanism: 'OAUTHBEARER', token: () => Promise.resolve(kafka!.token(60_000)) }],
  ];
  for (const [name, sasl] of saslOptions) {
    secured(
      `${name} authenticates over plaintext and each TLS version`,
      async ({ sasl: saslAddress, saslTls, certificates: { ca } }) => {
        await assertConnects({ brokers: [saslAddress], sasl });
        for (const version of VERSIONS)
          await assertConnects({
            brokers: [saslTls],
            sasl,
            tls: { ca, minVersion: version, maxVersion: version },
          });
      },
    );
  }

  secured('reports a wrong password', async ({ sasl: saslAddress }) => {
    for (const mechanism of ['PLAIN', 'SCRAM-SHA-256'] as const) {
      const sasl = { mechanism, username: 'bob', password: 'wrong' };
      await assertFails(
        { brokers: [saslAddress], sasl },
        'SASL_AUTHENTICATION_FAILED',
        /rejected user bob.*Check the user name/,
      );
    }
  });
  secured(
    'reports a wrong password to every API and does not retry in the background',
    async ({ sasl: saslAddress }) => {
      const clientId = 'wrong-password';
      let failures = 0;
      const listen = (message: unknown): void => {
        const { clientId: eventClientId, event } = message as ConnectionMessage;
        if (eventClientId === clientId && event === 'failed') failures++;
      };
      connectionChannel.subscribe(listen);
      try {
        const sasl = { mechanism: 'PLAIN', username: 'alice', password: 'wrong' } as const;
        await using kafka = connect({ brokers: [saslAddress], clientId, sasl });
        const read = async (records: AsyncIterable<unknown>): Promise<void> => {
          for await (const record of records) assert.fail(String(record));
        };
        const topics = ['nobody-sees-it'];
        const calls: readonly (() => Promise<unknown>)[] = [
          () => kafka.producer().send(topics[0]!, { value: 'x' }),
          () => kafka.admin.topics.list(),
          () => kafka.admin.groups.list(),
          () => read(kafka.consumer({ group: 'refused', topics })),
          () => read(kafka.consumer({ assign: [{ topic: topics[0]!, partition: 0 }] })),
        ];
        for (const call of calls) {
          await assert.rejects(call(), {
            code: 'SASL_AUTHENTICATION_FAILED',
            message: /rejected user alice.*Check the user name/,
          });
        }
        const { healthy, error } = await kafka.health();
        assert.deepEqual([healthy, error?.code], [false, 'SASL_AUTHENTICATION_FAILED']);
        const before = failures;
        assert.ok(before <= 2 * (calls.length + 1), `${before} authentication attempts`);
        // Let time pass by authenticating repeatedly with the correct password.
        for (let round = 0; round < 10; round++)
          await assertConnects({ brokers: [saslAddress], sasl: { ...sasl, password: 'alice-secret' } });
        assert.ok(failures - before <= 2, `${failures - before} authentication attempts without a request`);
      } finally {
        connectionChannel.unsubscribe(listen);
      }
    },
  );
  secured('reports a rejected token', ({ sasl: saslAddress, token }) =>
    assertFails(
      { brokers: [saslAddress], sasl: { mechanism: 'OAUTHBEARER', token: () => token(-60_000) } },
      'SASL_AUTHENTICATION_FAILED',
      /rejected the token/,
    ),
  );
  secured('reports that SASL is required', ({ sasl: saslAddress }) =>
    assertFails({ brokers: [saslAddress] }, 'CONNECTION_FAILED', /requires authentication, set `sasl`/),
  );
  secured('reports that SASL is not enabled', ({ plain }) =>
    assertFails(
      { brokers: [plain], sasl: { mechanism: 'PLAIN', username: 'alice', password: 'alice-secret' } },
      'ILLEGAL_SASL_STATE',
      /does not use SASL.*Remove the `sasl` option/,
    ),
  );

  secured(
    'reauthenticates before the session expires without failing a request',
    async ({ sasl: saslAddress }) => {
      const connected: string[] = [];
      const listen = (message: unknown): void => {
        const { clientId, event } = message as ConnectionMessage;
        if (event === 'connected') connected.push(clientId);
      };
      const sendRequests = async (clientId: string, sasl: ClusterOptions['sasl']): Promise<void> => {
        await withCluster({ brokers: [saslAddress], clientId, sasl }, async (cluster) => {
          await cluster.allTopics();
          const [id] = cluster.image.brokers.keys();
          // Run well into the second session.
          const end = performance.now() + 1.25 * SESSION_MS;
          while (performance.now() < end) {
            const request = newFindCoordinatorRequest({ coordinatorKeys: ['g'] });
            await Promise.all([1, 2, 3].map(() => cluster.request(id!, FIND, request, { minVersion: 4 })));
          }
        });
      };
      connectionChannel.subscribe(listen);
      try {
        await Promise.all(saslOptions.map(([name, sasl]) => sendRequests(name, sasl)));
      } finally {
        connectionChannel.unsubscribe(listen);
      }
      assert.deepEqual(
        connected.sort(),
        saslOptions.map(([name]) => name).sort(),
        'one connection each served all requests',
      );
    },
  );
});

describe('re-bootstrap (KIP-1102)', () => {
  // This must be the last test, because it changes the broker addresses.
  secured('reconnects through the bootstrap address after all brokers have moved', async (kafka) => {
    const target = (address: string) => ({ host: '127.0.0.1', port: Number(address.split(':')[1]) });
    // The proxy keeps its address when the brokers move, like a DNS name or a load balancer.
    await using proxy = await TcpProxy.start(target(kafka.plain));
    await using client = connect({ brokers: [`127.0.0.1:${proxy.port}`] });
    const producer = client.producer();
    await producer.send('moving', { key: 'before', value: 'x' });
    const { plain } = await kafka.restartOnNewPorts();
    proxy.target = target(plain);
    await producer.send('moving', { key: 'after', value: 'x' });
    const [broker] = client.status.brokers;
    assert.equal(`${broker?.host}:${broker?.port}`, plain);
    const consumer = client.consumer({ assign: [{ topic: 'moving', partition: 0 }], from: 'earliest' });
    const keys: string[] = [];
    for await (const { key } of consumer) {
      keys.push(Buffer.from(key!).toString());
      if (keys.length === 2) break;
    }
    assert.deepEqual(keys, ['before', 'after']);
  });
});
