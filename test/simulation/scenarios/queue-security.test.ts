// Tier: slow, because it starts several simulated clusters.
// Tests a queue with exactly the ACLs of docs/operations/security.md, with quotas, and with hostile clients.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queue } from '@moldau/client';
import type { Acl } from '@moldau/client/admin';
import { prepareWorker } from '@moldau/client/test-support/internals';
import { useSynchronousCrypto } from '../synchronous-crypto.ts';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

const JOB_TOPICS = ['q', 'q.high', 'q.low'];
const SECURE = [
  'listeners=SASL_PLAINTEXT://:9092',
  'sasl.enabled.mechanisms=PLAIN',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.' +
    'PlainLoginModule required user_operator="secret" user_web="secret" user_worker="secret";',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:operator',
];

const logIn = (world: World, username: string) =>
  world.connect({ sasl: { mechanism: 'PLAIN', username, password: 'secret' } });

function allow(
  user: string,
  operations: Acl['operation'][],
  resourceType: Acl['resourceType'],
  names: string[],
): Acl[] {
  const common = { principal: `User:${user}`, resourceType, permission: 'allow' } as const;
  return names.flatMap((resourceName) =>
    operations.map((operation) => ({ ...common, operation, resourceName })),
  );
}

for (const retries of ['scheduler', 'worker'])
  test(`the documented ACLs suffice for a producer and a worker, with retries in the ${retries}`, async () => {
    using _ = useSynchronousCrypto();
    await simulate({ config: SECURE }, async (world) => {
      const created = await logIn(world, 'operator').admin.acls.create([
        ...['web', 'worker'].flatMap((user) =>
          allow(user, ['write', 'create', 'describe-configs'], 'topic', [...JOB_TOPICS, 'q.ids']),
        ),
        ...allow('web', ['read'], 'topic', ['q.ids', 'dlq.q']),
        ...allow('worker', ['read'], 'topic', JOB_TOPICS),
        ...allow('worker', ['read', 'describe-configs', 'alter-configs'], 'group', ['q']),
        ...allow('worker', ['write', 'create', 'alter-configs'], 'topic', ['dlq.q']),
        ...allow(
          'worker',
          ['read', 'write', 'create'],
          'topic',
          retries === 'scheduler' ? ['_retries.q'] : [],
        ),
      ]);
      created.orThrow();
      const jobs = queue<string>(logIn(world, 'web'), 'q');
      await jobs.add('a', { id: 'a', priority: 'high', delay: SECOND, retry: { attempts: 2 } });
      let isBroken = true;
      void queue<string>(logIn(world, 'worker'), 'q').work(async ({ value }, { progress }) => {
        await progress(1);
        if (isBroken) throw new Error('broken');
        return value;
      });
      await assert.rejects(jobs.wait('a', { timeout: MINUTE }), { code: 'JOB_DEAD' });
      isBroken = false;
      assert.equal(await jobs.retry('a'), true);
      assert.equal(await jobs.wait('a', { timeout: MINUTE }), 'a');
    });
  });

test("a failed job with the scheduler's headers is not scheduled, and does not stop its worker", () =>
  simulate({}, async (world) => {
    const jobs = queue<string>(world.connect(), 'q');
    let attempts = 0;
    await jobs.add('a', { headers: { 'moldau.schedule.every': '100' }, retry: { attempts: 2 } });
    void jobs.work(({ value }) => {
      if (value === 'a') throw new Error(`attempt ${++attempts}`);
      return value;
    });
    await world.sleep(20 * SECOND);
    await jobs.add('b', { id: 'b' });
    assert.equal(await jobs.wait('b', { timeout: MINUTE }), 'b');
    assert.equal(attempts, 1);
  }));

test('the changes and the lookups of job ids count against the quotas', () =>
  simulate({}, async (world) => {
    const { admin } = world.connect();
    const set = { producer_byte_rate: 100, consumer_byte_rate: 100 };
    await queue(world.connect(), 'q').add(1, { id: 'a' });
    await admin.quotas.alter({ entity: { user: 'ANONYMOUS' }, set });
    const jobs = queue(world.connect(), 'q');
    for (const call of [() => jobs.cancel('b'), () => jobs.get('a')]) {
      const startMs = world.clock.monotonic();
      for (let calls = 0; calls < 30; calls++) await call();
      assert.ok(world.clock.monotonic() - startMs > 10 * SECOND);
      await world.sleep(20 * SECOND);
    }
  }));

test('a purge stores no state for an invented group', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await queue(kafka, 'q').add(1);
    await assert.rejects(kafka.admin.shareGroups.purge('invented', ['q']), { code: 'GROUP_ID_NOT_FOUND' });
  }));

test('a queue rejects jobs while it may not replace the default retention of its topics', () =>
  simulate({ config: SECURE }, async (world) => {
    const { admin } = logIn(world, 'operator');
    await admin.acls.create(allow('web', ['write', 'create', 'describe-configs'], 'topic', JOB_TOPICS));
    await admin.topics.create({ topic: 'q', partitions: 1 });
    const add = () => queue<string>(logIn(world, 'web'), 'q').add('a');
    await assert.rejects(add(), { code: 'TOPIC_AUTHORIZATION_FAILED', message: /would delete waiting jobs/ });
    await admin.acls.create(allow('web', ['alter-configs'], 'topic', ['q']));
    await add();
  }));

test('a worker on Apache Kafka does not start a group that would skip the waiting jobs', () =>
  simulate({ config: SECURE }, async (world) => {
    const { admin } = logIn(world, 'operator');
    await admin.acls.create(allow('worker', ['read', 'describe-configs'], 'group', ['q']));
    const context = {
      cluster: logIn(world, 'worker').cluster,
      group: 'q',
      support: { supportsWorkers: false, hasScheduler: false, allowsRetryTopic: false },
      reads: () => true,
      deadLetters: () => assert.fail('the worker has no dead letters'),
    };
    const prepare = () => prepareWorker(context, undefined, new AbortController().signal);
    await assert.rejects(prepare(), /share\.auto\.offset\.reset=earliest/);
    const set = { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' };
    await admin.configs.alter({ type: 'group', name: 'q', set });
    assert.equal(await prepare(), undefined);
  }));
