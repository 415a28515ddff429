// Tests TLS and SASL against the broker selected in secured-broker.ts, including the error message for each
// misconfiguration.
import assert from 'node:assert/strict';
import { pbkdf2Sync } from 'node:crypto';
import { after, before, describe, it, type TestContext } from 'node:test';
import { connect } from '@moldau/client';
import { openCluster, type OpenCluster } from '@moldau/client/cluster/open-cluster.ts';
import type { ClusterOptions } from '@moldau/client/cluster/cluster-options.ts';
import { connectionChannel, type ConnectionMessage } from '@moldau/client/diagnostics/channels.ts';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
  newAlterUserScramCredentialsRequest,
  newScramCredentialUpsertion,
} from '@moldau/protocol/generated/alter-user-scram-credentials.ts';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/generated/find-coordinator.ts';
import { isToleratedGap } from '../../interop/missing-tool.ts';
import { Relay } from './relay.ts';
import { chosen } from './secured-broker.ts';
import { SESSION, type SecuredKafka } from './secured-kafka.ts';

const FIND = { request: findCoordinatorRequest, response: findCoordinatorResponse };
/** The error when the broker closes the connection without giving a reason. */
const HUNG_UP = /the broker closed the connection before it responded/;
const BOB = 'bob-secret, =';
const VERSIONS = ['TLSv1.2', 'TLSv1.3'] as const;

let kafka: SecuredKafka | undefined;
let missing = '';

before(async () => {
  try {
    kafka = await chosen.start();
    await addScramUser(kafka.plain, 'bob', BOB);
  } catch (error) {
    if (!isToleratedGap(error)) throw error;
    missing = (error as Error).message;
  }
});
after(() => kafka?.close());

/** Defines a test that is skipped if the broker could not be started. */
function secured(name: string, body: (kafka: SecuredKafka) => Promise<void>): void {
  void it(name, { timeout: 60_000 }, async (t: TestContext) => {
    if (kafka === undefined) t.skip(missing);
    else await body(kafka);
  });
}

async function using<T>(options: ClusterOptions, body: (cluster: OpenCluster) => Promise<T>): Promise<T> {
  await using cluster = openCluster({ requestTimeout: 5_000, ...options });
  return await body(cluster);
}

const works = (options: ClusterOptions): Promise<void> =>
  using(options, async (cluster) => {
    await cluster.allTopics();
    // Every kind of connection to the advertised broker uses the same security options.
    const [id] = cluster.image.brokers.keys();
    for (const lane of ['main', 'fetch 0', 'group'] as const) {
      const { message } = await cluster.request(
        id!,
        FIND,
        newFindCoordinatorRequest({ coordinatorKeys: ['g'] }),
        {
          minVersion: 4,
          lane,
        },
      );
      assert.equal(message.coordinators.length, 1);
    }
  });

const fails = (options: ClusterOptions, code: string, message: RegExp): Promise<void> =>
  assert.rejects(
    using(options, (cluster) => cluster.allTopics()),
    (error: Error & { code?: string }) => {
      assert.equal(error.code, code, error.message);
      assert.match(error.message, message);
      return true;
    },
  );

/** Sends one request per mechanism, because Kafka allows each user only once per request. */
async function addScramUser(plain: string, name: string, password: string): Promise<void> {
  const api = { request: alterUserScramCredentialsRequest, response: alterUserScramCredentialsResponse };
  const salt = Buffer.from('a salt of its own');
  await using({ brokers: [plain] }, async (cluster) => {
    for (const [mechanism, hash, size] of [
      [1, 'sha256', 32],
      [2, 'sha512', 64],
    ] as const) {
      const saltedPassword = pbkdf2Sync(password, salt, 8192, size, hash);
      const upsertion = newScramCredentialUpsertion({
        name,
        mechanism,
        iterations: 8192,
        salt,
        saltedPassword,
      });
      const request = newAlterUserScramCredentialsRequest({ upsertions: [upsertion] });
      const { message } = await cluster.request('controller', api, request);
      assert.equal(message.results[0]?.errorCode, 0);
    }
  });
}

describe('TLS', () => {
  secured('connects when the CA is configured', ({ tls, certificates: { ca } }) =>
    works({ brokers: [tls], tls: { ca } }),
  );
  for (const version of VERSIONS) {
    const only = { minVersion: version, maxVersion: version };
    secured(
      `presents a client certificate with ${version}`,
      ({ mutualTls, certificates: { ca, client } }) =>
        works({ brokers: [mutualTls], tls: { ca, ...client, ...only } }),
    );
  }
  secured('reports an unknown CA', ({ tls }) =>
    fails(
      { brokers: [tls], tls: true },
      'CONNECTION_FAILED',
      /(unknown CA|untrusted CA).*tls: \{ ca \}/,
    ),
  );
  secured('reports a host name mismatch', ({ tls, certificates: { ca } }) =>
    fails(
      { brokers: [tls], tls: { ca, servername: 'kafka.example' } },
      'CONNECTION_FAILED',
      /another host name.*servername/,
    ),
  );
  secured('reports an expired certificate', ({ expiredTls, certificates: { ca } }) =>
    fails({ brokers: [expiredTls], tls: { ca } }, 'CONNECTION_FAILED', /certificate has expired.*clock/),
  );
  secured('reports a plaintext port', ({ plain, certificates: { ca } }) =>
    fails(
      { brokers: [plain], tls: { ca }, requestTimeout: 2_000 },
      'TIMED_OUT',
      /closed the connection during the TLS handshake.*remove the `tls` option/,
    ),
  );
  secured('reports that the port requires TLS', ({ tls }) =>
    fails({ brokers: [tls], requestTimeout: 2_000 }, 'PROTOCOL_ERROR', /uses TLS.*`tls: true`/),
  );
  secured('reports a missing client certificate', ({ mutualTls, certificates: { ca } }) =>
    fails(
      { brokers: [mutualTls], tls: { ca } },
      'CONNECTION_FAILED',
      /client certificate.*tls: \{ cert, key \}/,
    ),
  );
  secured(
    'reports an untrusted client certificate',
    ({ mutualTls, saysWhoIsStrange, certificates: { ca, stranger } }) => {
      const options = { brokers: [mutualTls], tls: { ca, ...stranger }, requestTimeout: 2_000 };
      return saysWhoIsStrange
        ? fails(options, 'CONNECTION_FAILED', /client certificate/)
        : fails(options, 'TIMED_OUT', HUNG_UP);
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
  const logins: [string, ClusterOptions['sasl']][] = [
    ['PLAIN', { mechanism: 'PLAIN', username: 'alice', password: 'alice-secret' }],
    ['SCRAM-SHA-256', { mechanism: 'SCRAM-SHA-256', username: 'bob', password: BOB }],
    ['SCRAM-SHA-512', { mechanism: 'SCRAM-SHA-512', username: 'bob', password: BOB }],
    ['OAUTHBEARER', { mechanism: 'OAUTHBEARER', token: () => Promise.resolve(kafka!.token(60_000)) }],
  ];
  for (const [name, sasl] of logins) {
    secured(
      `${name} authenticates over plaintext and each TLS version`,
      async ({ login, loginTls, certificates: { ca } }) => {
        await works({ brokers: [login], sasl });
        for (const version of VERSIONS)
          await works({
            brokers: [loginTls],
            sasl,
            tls: { ca, minVersion: version, maxVersion: version },
          });
      },
    );
  }

  secured('reports a wrong password', async ({ login }) => {
    for (const mechanism of ['PLAIN', 'SCRAM-SHA-256'] as const) {
      const sasl = { mechanism, username: 'bob', password: 'wrong' };
      await fails(
        { brokers: [login], sasl },
        'SASL_AUTHENTICATION_FAILED',
        /rejected user bob.*Check the user name/,
      );
    }
  });
  secured(
    'reports a wrong password to every API and does not retry in the background',
    async ({ login }) => {
      const clientId = 'wrong-password';
      let refusals = 0;
      const listen = (message: unknown): void => {
        const { clientId: whose, event } = message as ConnectionMessage;
        if (whose === clientId && event === 'failed') refusals++;
      };
      connectionChannel.subscribe(listen);
      try {
        const sasl = { mechanism: 'PLAIN', username: 'alice', password: 'wrong' } as const;
        await using kafka = connect({ brokers: [login], clientId, sasl });
        const read = async (records: AsyncIterable<unknown>): Promise<void> => {
          for await (const record of records) assert.fail(String(record));
        };
        const topics = ['nobody-sees-it'];
        const asked: readonly (() => Promise<unknown>)[] = [
          () => kafka.producer().send(topics[0]!, { value: 'x' }),
          () => kafka.admin.topics.list(),
          () => kafka.admin.groups.list(),
          () => read(kafka.consumer({ group: 'refused', topics })),
          () => read(kafka.consumer({ assign: [{ topic: topics[0]!, partition: 0 }] })),
        ];
        for (const ask of asked) {
          await assert.rejects(ask(), {
            code: 'SASL_AUTHENTICATION_FAILED',
            message: /rejected user alice.*Check the user name/,
          });
        }
        const { healthy, error } = await kafka.health();
        assert.deepEqual([healthy, error?.code], [false, 'SASL_AUTHENTICATION_FAILED']);
        const before = refusals;
        assert.ok(before <= 2 * (asked.length + 1), `${before} authentication attempts`);
        // Let time pass by authenticating repeatedly with the correct password.
        for (let round = 0; round < 10; round++)
          await works({ brokers: [login], sasl: { ...sasl, password: 'alice-secret' } });
        assert.ok(refusals - before <= 2, `${refusals - before} authentication attempts without a request`);
      } finally {
        connectionChannel.unsubscribe(listen);
      }
    },
  );
  secured('reports a rejected token', ({ login, token }) =>
    fails(
      { brokers: [login], sasl: { mechanism: 'OAUTHBEARER', token: () => token(-60_000) } },
      'SASL_AUTHENTICATION_FAILED',
      /rejected the token/,
    ),
  );
  secured('reports that SASL is required', ({ login }) =>
    fails({ brokers: [login], requestTimeout: 2_000 }, 'CONNECTION_FAILED', /requires authentication, set `sasl`/),
  );
  secured('reports that SASL is not enabled', ({ plain }) =>
    fails(
      { brokers: [plain], sasl: { mechanism: 'PLAIN', username: 'alice', password: 'alice-secret' } },
      'ILLEGAL_SASL_STATE',
      /does not use SASL.*Remove the `sasl` option/,
    ),
  );

  secured('reauthenticates before the session expires without failing a request', async ({ login }) => {
    const connected: string[] = [];
    const listen = (message: unknown): void => {
      const { clientId, event } = message as ConnectionMessage;
      if (event === 'connected') connected.push(clientId);
    };
    const askFor = async (clientId: string, sasl: ClusterOptions['sasl']): Promise<void> => {
      await using({ brokers: [login], clientId, sasl }, async (cluster) => {
        await cluster.allTopics();
        const [id] = cluster.image.brokers.keys();
        // Run well into the second session.
        const end = performance.now() + 1.25 * SESSION;
        while (performance.now() < end) {
          const request = newFindCoordinatorRequest({ coordinatorKeys: ['g'] });
          await Promise.all([1, 2, 3].map(() => cluster.request(id!, FIND, request, { minVersion: 4 })));
        }
      });
    };
    connectionChannel.subscribe(listen);
    try {
      await Promise.all(logins.map(([name, sasl]) => askFor(name, sasl)));
    } finally {
      connectionChannel.unsubscribe(listen);
    }
    assert.deepEqual(
      connected.sort(),
      logins.map(([name]) => name).sort(),
      'one connection each served all requests',
    );
  });
});

describe('re-bootstrap (KIP-1102)', () => {
  // This must be the last test, because it changes the broker addresses.
  secured(
    'reconnects through the bootstrap address after all brokers have moved',
    async (kafka) => {
      await using entrance = await Relay.open(kafka.plain);
      await using client = connect({ brokers: [entrance.address] });
      const producer = client.producer();
      await producer.send('moving', { key: 'before', value: 'x' });
      const { plain } = await kafka.move();
      entrance.leadTo(plain);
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
    },
  );
});
