// Tier: slow, because it starts a simulated cluster for each derived ACL.
// Each intent works without a warning or a denial under exactly its derived ACLs, and does not without any
// one of them.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { json, type Kafka, queue, string, topic } from '@moldau/client';
import { type Acl, describeActivity } from '@moldau/client/admin';
import { createLogger } from '@moldau/client/logger';
import { Application, StateDatabase } from '@moldau/streams/test-support';
import { HOUR, MINUTE, SECOND } from '../world.ts';
import { type SecuredProject, simulateProject } from './secured-project.ts';

type Usage = (kafka: Kafka, operator: SecuredProject) => Promise<unknown>;

const PRIORITIES = ['high', 'normal', 'low'] as const;
const PLANNED = new Error('planned');
const RETRY = { attempts: 2, backoff: [SECOND] };
const input = topic('in', { key: string(), value: json<number>() });
const output = topic('out', { key: string(), value: json<string>() });

const USAGES: Readonly<Record<string, Usage>> = {
  async 'produces: [in]'(kafka) {
    const producer = kafka.producer();
    await producer.send(input, { key: 'a', value: 1 });
    await producer.send(input, { key: 'a', value: 1, delay: HOUR, scheduleId: 'a' });
    await producer.cancelSchedule(input, 'a');
  },

  async 'consumes: [in], produces: [out], transactions: true'(kafka, operator) {
    await kafka
      .producer({ transactionalId: 's.1' })
      .transaction((tx) => tx.send(output, { key: 'a', value: '' }));
    await operator.kafka.producer().send(input, { key: 'b', value: 1 });
    const run = kafka.exactlyOnce(kafka.consumer({ group: 's', topics: [input], from: 'earliest' }), {
      transactionalId: 's',
      handler: (_, tx) => void tx.send(output, { key: 'b', value: '' }),
    });
    await Promise.race([run, waitForOutput(operator, 'b')]);
  },

  async 'consumes: { topics: [in], group: g, retries: true }'(kafka, operator) {
    await operator.kafka.producer().send(input, { key: 'a', value: 1 });
    const retried = Promise.withResolvers<void>();
    const run = kafka.consumer({ group: 'g', topics: [input], from: 'earliest' }).run({
      retry: RETRY,
      handler: (_, { attempt }) => (attempt === 1 ? Promise.reject(PLANNED) : retried.resolve()),
    });
    await Promise.race([run, retried.promise]);
  },

  async 'produces: [q]'(kafka, operator) {
    void queue(operator.kafka, 'q').work(() => 'done');
    const jobs = queue(kafka, 'q');
    for (const priority of PRIORITIES) {
      await jobs.add(1, { id: priority, priority, delay: SECOND });
      assert.equal(await jobs.wait(priority), 'done');
    }
    await jobs.add(1, { id: 'late', delay: HOUR });
    assert(await jobs.cancel('late'));
  },

  async 'works: [q]'(kafka, operator) {
    const run = queue(kafka, 'q').work(
      async ({ value }, { attempt, progress }) => {
        await progress(1);
        if (attempt === 1 || value === 'dead') throw PLANNED;
      },
      { retry: RETRY },
    );
    const jobs = queue(operator.kafka, 'q');
    const check = async (): Promise<void> => {
      for (const priority of PRIORITIES) await jobs.add(1, { id: priority, priority });
      for (const id of PRIORITIES) await jobs.wait(id);
      await jobs.add('dead', { id: 'dead' });
      await assert.rejects(jobs.wait('dead'), { code: 'JOB_DEAD' });
      // The worker looks for lost jobs after this time.
      await operator.world.skip(6 * MINUTE);
    };
    await Promise.race([run, check()]);
  },

  async 'repeats: [q]'(kafka) {
    const jobs = queue(kafka, 'q');
    for (const priority of PRIORITIES) await jobs.repeat('report', { every: HOUR }, 1, { priority });
    assert.equal((await jobs.repeats()).length, 1);
    assert(await jobs.removeRepeat('report'));
  },

  async 'manages: [q]'(kafka, operator) {
    const all = queue(operator.kafka, 'q');
    const run = all.work(() => Promise.reject(PLANNED), { retry: { attempts: 2, backoff: [HOUR] } });
    await all.add('waits for its retry');
    for (const priority of PRIORITIES) await all.add(1, { id: priority, priority, retry: { attempts: 1 } });
    await operator.world.sleep(10 * SECOND);
    await run.close();
    const jobs = queue(kafka, 'q');
    await jobs.pause();
    assert(await jobs.isPaused());
    await jobs.setRateLimit({ max: 1, duration: SECOND });
    for (const id of PRIORITIES) assert(await jobs.retry(id));
    assert.partialDeepStrictEqual(await jobs.counts(), { waiting: 3, isExact: true });
    assert.equal(await jobs.purge(), 4);
  },

  async 'processes: { from: [in], to: [out] }'(kafka, operator) {
    const app = new Application(kafka, { id: 's' }, () => new StateDatabase());
    app
      .table(input, { name: 'rows' })
      .toStream()
      .groupBy((value) => `${value}`)
      .count({ name: 'n' })
      .mapValues(String)
      .to(output);
    const check = async (): Promise<void> => {
      await app.start();
      for (const value of [1, 2]) {
        await operator.kafka.producer().send(input, { key: 'a', value });
        await waitForOutput(operator, `${value}`);
        // The application then deletes the records of its repartition topic.
        await operator.world.sleep(35 * SECOND);
      }
    };
    await Promise.race([app.stopped, check()]);
  },
};

async function waitForOutput({ kafka }: SecuredProject, key: string): Promise<void> {
  const assign = [{ topic: output, partition: 0 }];
  for await (const record of kafka.consumer({ assign, from: 'earliest' })) if (record.key === key) return;
}

/** Returns the derived ACLs, and the errors, warnings and denials of the service. */
function run(intent: string, removed?: Acl) {
  return simulateProject(async (operator) => {
    const { admin } = operator.kafka;
    await operator.apply(`{ name: p, topics: { in, out }, queues: { q }, services: { s: { ${intent} } } }`);
    const acls = await admin.acls.list();
    if (removed !== undefined) await admin.acls.delete(removed);
    const failures: string[] = [];
    const logger = createLogger((level, { event, err }) => {
      if (level !== 'info' && err !== PLANNED) failures.push(`warning ${event}`);
    });
    await operator.world
      .within(8 * MINUTE, USAGES[intent]!(operator.logIn('s', { logger }), operator))
      .catch((error: unknown) => failures.push(String(error)));
    // A denial that the client ignores still reaches the operator's audit log and alerts.
    const activity = await describeActivity(operator.kafka.cluster, { includeAudit: true }, {});
    for (const { action, operation, resource } of activity.orThrow().flatMap((each) => each!.audit))
      if (action === 'denied') failures.push(`denied ${operation} ${resource}`);
    return { acls, failures };
  });
}

for (const intent of Object.keys(USAGES))
  test(`"${intent}" needs all of its ACLs, and no others`, async (t) => {
    const { acls, failures } = await run(intent);
    assert.deepEqual(failures, []);
    const unneeded: string[] = [];
    for (const acl of acls) {
      const name = `${acl.operation} ${acl.resourceType} ${acl.resourceName}`;
      const failure = (await run(intent, acl)).failures[0];
      if (failure === undefined) unneeded.push(name);
      else t.diagnostic(`without ${name}: ${failure}`);
    }
    assert.deepEqual(unneeded, []);
  });
