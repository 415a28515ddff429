// Tier: slow, because it starts many simulated clusters with SCRAM.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queue } from '@moldau/client';
import { applyPlan, exportProject } from '@moldau/project';
import { openSecuredProject, SECURE, type SecuredProject, simulateProject } from './secured-project.ts';

const file = (services: string, name = 'shop'): string =>
  `{ name: ${name}, topics: { a, b, c }, queues: { q }, services: { ${services} } }`;
const API = file('api: { produces: [a, b] }');
const BY_HAND = {
  principal: 'User:api',
  resourceType: 'topic',
  operation: 'write',
  permission: 'allow',
} as const;

async function describe({ kafka: { admin } }: SecuredProject) {
  return {
    users: (await admin.users.list()).map(({ user }) => user),
    resources: (await admin.acls.list()).map(({ resourceName }) => resourceName).sort(),
  };
}

const send = (project: SecuredProject, topic = 'a') =>
  project.logIn('api').producer().send(topic, { value: '' });

test('revokes only what it has granted, and names the running service', () =>
  simulateProject(async (project) => {
    await project.apply(file('api'));
    await project.kafka.admin.acls.create(['b', 'c'].map((resourceName) => ({ ...BY_HAND, resourceName })));
    await project.apply(file('api: { produces: [a, b], consumes: [a] }'));
    void project
      .logIn('api')
      .consumer({ group: 'api', topics: ['a'] })
      .run({ handler: () => {} })
      .catch(() => {});
    await project.world.sleep(10_000);
    const plan = await project.plan(file('api'));
    assert.deepEqual(plan.changes[0]!.details, ['revoke read group api', 'revoke read,write topic a']);
    assert.match(plan.notes.join(), /api may also write topic b, c\./);
    assert.match(plan.changes[0]!.breaks!.join(), /^service api on [^,]+$/);
    await applyPlan(plan);
    await project.apply(file(''));
    assert.deepEqual(await describe(project), { users: [], resources: ['b', 'c'] });
    assert.equal(project.files.size, 0);
  }));

test("keeps an application's earlier prefix while the topics of an earlier release exist", () =>
  simulateProject(async (project) => {
    const { admin } = project.kafka;
    await admin.topics.create({ topic: 'stats.streams.internal', partitions: 2 });
    // An earlier release has derived this prefix.
    await project.apply(file('stats: { produces: ["stats.*", b] }'));
    const upgraded = file('stats: { processes: { from: [a] } }');
    await project.apply(upgraded);
    assert.deepEqual((await project.plan(upgraded)).changes, []);
    const listResources = async () => new Set((await describe(project)).resources);
    assert.deepEqual(await listResources(), new Set(['_streams.stats.', 'a', 'stats', 'stats.']));
    await admin.topics.delete('stats.streams.internal');
    await project.apply(upgraded);
    assert.deepEqual(await listResources(), new Set(['_streams.stats.', 'a', 'stats']));
  }));

test('shows no drift on another machine or for an export, but for a deleted ACL', () =>
  simulateProject(async (project) => {
    const text = file('api: { produces: [a], works: [q], consumes: { topics: [b], retries: true } }, idle');
    await project.apply(text);
    const other = openSecuredProject(project.world);
    const exported = await exportProject(other.target, { schemas: false, connectors: false });
    assert.match(exported, /works:/);
    for (const each of [text, exported]) assert.deepEqual((await other.plan(each)).changes, []);
    await project.kafka.admin.acls.delete({ resourceName: 'a' });
    await other.apply(text);
    assert.equal(other.files.size, 0);
    await send(project);
  }));

test('keeps a separate generated password for each cluster', () =>
  simulateProject(async (project) => {
    const { world, files } = project;
    await project.apply(API);
    const password = /PASSWORD=(.+)/.exec(files.get('api.env')!)![1]!;
    const staging = await world.addCluster('staging', { config: SECURE });
    await openSecuredProject(world, files, world.spawn('operator', staging)).apply(API);
    assert(!files.get('api.env')!.includes(password));
    await project.apply(API);
    assert(files.get('api.env')!.includes(password));
  }));

test('changes a given password without showing it', () =>
  simulateProject(async (project) => {
    await project.apply(API);
    const text = file(`api: { produces: [a, b], password: "hunter's #2" }`);
    const plan = await project.plan(text);
    assert.deepEqual(plan.changes[0]!.details, ['change the password']);
    await applyPlan(plan);
    await send(project);
    assert.deepEqual((await project.plan(text)).changes, []);
    assert.doesNotMatch(await exportProject(project.target, { schemas: false, connectors: false }), /hunter/);
  }));

test("takes over neither an existing user, nor another project's service, nor existing topics", () =>
  simulateProject(async (project) => {
    await project.kafka.admin.users.set({ user: 'api', password: 'own' });
    await assert.rejects(project.plan(file('api: { password: new }')), /exists with another password/);
    await assert.rejects(project.plan(file('operator')), /the user who applies/);
    await assert.rejects(project.plan(API), /the user exists/);
    await project.apply(file('api: { produces: [a], password: own }'));
    await assert.rejects(project.plan(file('api', 'other')), /the project shop has a service/);
    assert.deepEqual((await project.plan(file('', 'other'))).changes, []);
    await project.apply(file(''));
    assert.deepEqual(await describe(project), { users: ['api'], resources: [] });
  }));

test('leaves nothing behind, and loses no password, if it is killed before any request', () =>
  simulateProject(async (project) => {
    const { world, files } = project;
    for (let limit = 0, isComplete = false; !isComplete; limit++) {
      const host = world.spawn();
      const first = openSecuredProject(world, files, host);
      const killed = Promise.withResolvers<boolean>();
      const { cluster } = first.kafka;
      const request = cluster.request.bind(cluster);
      let writes = 0;
      cluster.request = (...args) => {
        if (!/^(?:Produce|Alter|CreateAcls|DeleteAcls)/.test(args[1].request.name) || writes++ < limit)
          return request(...args);
        host.kill();
        killed.resolve(false);
        return new Promise(() => {});
      };
      const applyAll = async (): Promise<boolean> => {
        for (const text of [API, file('api: { produces: [a] }'), file('')]) await first.apply(text);
        return true;
      };
      isComplete = await Promise.race([killed.promise, applyAll()]);
      assert(!isComplete || limit >= 9, `only ${limit} requests were interrupted`);
      await project.apply(file('api: { produces: [c] }'));
      await send(project, 'c');
      await project.apply(file(''));
      assert.deepEqual(await describe(project), { users: [], resources: [] });
    }
  }));

test('deletes no file for a forged record whose key is a path', () =>
  simulateProject(async (project) => {
    await project.apply(API);
    const value = JSON.stringify({ project: 'shop', ownsUser: false, grants: [], intents: {} });
    await project.kafka.producer().send('__moldau_services', { key: '../../', value });
    project.files.set('../../.env', 'secrets');
    await assert.rejects(project.apply(API), { code: 'INVALID_STATE' });
    assert(project.files.has('../../.env'));
  }));

test('creates no password for a super user, or for a principal that has other ACLs', () =>
  simulateProject(async (project) => {
    await assert.rejects(project.plan(file('root')), /services.root: .*super.users/);
    await project.kafka.admin.acls.create({ ...BY_HAND, resourceName: 'c' });
    await assert.rejects(project.plan(API), /already may write topic c/);
  }));

test('detects a super user by logging in, if it may not read the broker configs', () =>
  simulateProject(async (project) => {
    const { world, files, kafka } = project;
    const sasl = { mechanism: 'SCRAM-SHA-512', username: 'ci', password: 'ci' } as const;
    await kafka.admin.users.set({ user: 'ci', password: 'ci' });
    const all = { principal: 'User:ci', permission: 'allow', operation: 'all', resourceName: '*' } as const;
    await kafka.admin.acls.create([
      ...(['topic', 'group', 'transactional-id'] as const).map((resourceType) => ({ ...all, resourceType })),
      { ...all, resourceType: 'cluster', resourceName: 'kafka-cluster', operation: 'alter' },
    ]);
    const before = await describe(project);
    const ci = openSecuredProject(world, files, world.spawn(), sasl);
    const apply = (services: string) => ci.apply(`{ name: shop, topics: { a }, services: { ${services} } }`);
    await assert.rejects(apply('root: { produces: [a] }'), /super.users/);
    assert.deepEqual(await describe(project), before);
    assert.equal(files.size, 0);
    await kafka.admin.users.set({ user: 'root', password: 'own' });
    await assert.rejects(apply('root: { password: own }'), /super.users/);
    await apply('api: { produces: [a] }');
    await send(project);
    assert.deepEqual((await describe(project)).users.sort(), ['api', 'ci', 'root']);
  }));

for (const [initial, slow, fast] of [
  ['', 'api: { produces: [b] }', 'api: { produces: [c] }'],
  ['', 'api: { produces: [b] }', ''],
  ['api: { produces: [a] }', 'api: { produces: [b] }', 'api: { produces: [a, c] }'],
  ['api: { produces: [a] }', '', 'api: { produces: [c] }'],
] as const)
  test(`forgets no grant if "${fast}" is applied before any request of "${slow}"`, () =>
    simulateProject(async (project) => {
      for (let limit = 0, writes = 1; writes > limit - 1; limit++) {
        await project.apply(file(initial));
        const first = openSecuredProject(project.world, project.files);
        const { cluster } = first.kafka;
        const request = cluster.request.bind(cluster);
        const codes: unknown[] = [];
        const onError = (error: unknown) => codes.push((error as { code?: string }).code);
        const plan = await first.plan(file(slow));
        writes = 0;
        cluster.request = async (...args) => {
          if (
            /^(?:InitProducer|Produce|Alter|CreateAcls|DeleteAcls)/.test(args[1].request.name) &&
            writes++ === limit
          )
            await project.apply(file(fast)).catch(onError);
          return request(...args);
        };
        await applyPlan(plan).catch(onError);
        assert.deepEqual(
          codes.filter((code) => code !== 'CONCURRENT_APPLY'),
          [],
        );
        await project.apply(file('api: { produces: [a] }'));
        assert.deepEqual(await describe(project), { users: ['api'], resources: ['a'] });
        await send(project);
        await project.apply(file(''));
        assert.deepEqual(await describe(project), { users: [], resources: [] });
      }
    }));

test('a service that only produces can neither cancel nor plant a repeating job', () =>
  simulateProject(async (project) => {
    await project.apply(file('api: { produces: [q] }, cron: { repeats: [q] }'));
    const jobs = queue(project.logIn('cron'), 'q');
    await jobs.repeat('invoices', { cron: '0 9 1 * *' }, 1, { priority: 'high' });
    const producer = project.logIn('api').producer();
    const denied = /transactional ids _repeats\.q\/\*/;
    await assert.rejects(producer.cancelSchedule('q.high', 'repeat:invoices'), denied);
    await assert.rejects(
      producer.send('q.high', { value: '1', delay: 1, scheduleId: 'repeat:invoices' }),
      denied,
    );
    const every = { 'moldau.schedule.delay': '0', 'moldau.schedule.every': '1000' };
    for (const headers of [every, { ...every, 'moldau.schedule.error': 'deliver me' }])
      await assert.rejects(
        producer.send('_schedules.q.high', { key: 'planted', value: '1', headers }),
        denied,
      );
    await producer.send('q.high', { value: '1', delay: 1 });
    assert.partialDeepStrictEqual(await jobs.repeats(), [{ name: 'invoices', state: 'running' }]);
  }));

test('gives no service the topics, groups or transactional ids of another project', () =>
  simulateProject(async (project) => {
    const application = 'processes: { id: shop, from: [a] }';
    await project.apply(
      file(`api: { ${application}, produces: [q], transactions: true }, bill: { consumes: [a, r.high] }`),
    );
    await project.apply('{ name: other, topics: { shop.public.customers } }');
    await assert.rejects(send(project, 'shop.public.customers'), { code: 'TOPIC_AUTHORIZATION_FAILED' });
    for (const [sections, problem] of [
      [`services: { s: { ${application} } }`, /service api of the project shop has the group shop/],
      ['services: { shop: { consumes: [a] } }', /has the group shop/],
      ['queues: { bill }, services: { s: { works: [bill] } }', /has the group bill/],
      ['services: { s: { transactions: [api.eu] } }', /ids of the service api/],
      ['topics: { q.high }', /service api of the project shop would have access/],
      ['queues: { r }', /service bill of the project shop uses the topic r.high/],
    ] as const)
      await assert.rejects(project.plan(`{ name: other, ${sections} }`), problem);
    await project.plan(file('s: { works: [q], consumes: { topics: [a], group: bill } }', 'other'));
    await project.apply('{ name: third, services: { web-server: { consumes: [a] } } }');
    await assert.rejects(
      project.plan('{ name: other, services: { web: { nestjs: true, consumes: [a] } } }'),
      /project third has the group web-server/,
    );
  }));
