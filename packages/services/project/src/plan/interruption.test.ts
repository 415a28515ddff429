// Tier: ci, because it starts a cluster for each request of an apply.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { shortOrLong } from '@moldau/runtime/test-support';
import { SHOP } from '../../test-support/sample-project.ts';
import { startTestTarget } from '../../test-support/test-target.ts';
import { applyPlan, exportProject } from '../index.ts';

const SECRETS = { HOOK: 'hunter2' };
const REMOVAL = `
topics: { clicks: { partitions: 3, removeOtherConfigs: true } }
queues: { mails: { absent: true } }
connectors: { hook: { absent: true } }`;
/** A read leaves the state unchanged, so only the long form counts reads. */
const COUNTS_READS = shortOrLong(false, true);

for (const [name, before, text] of [
  ['creation', '{}', SHOP],
  ['removal', SHOP, REMOVAL],
] as const)
  void test(`completes a ${name} that is interrupted after any request`, async (t) => {
    const states = new Set<string>();
    const run = { isInterrupted: true };
    for (let requests = 0; run.isInterrupted; requests++)
      await t.test(`after ${requests} requests`, async (inner) => {
        run.isInterrupted = false;
        const { kafka, registry, target, plan, apply } = await startTestTarget(inner);
        await apply(before, SECRETS);
        const first = await plan(text, SECRETS);
        const api = await target.connect();
        const sent = cutOffAfter(inner, requests, [
          [kafka.cluster, 'request'],
          [registry, 'register'],
          [registry, 'setConfig'],
          [api, 'call'],
        ]);
        run.isInterrupted = await applyPlan(first).then(
          () => false,
          () => sent.length === requests,
        );
        assert.ok(run.isInterrupted || requests > first.changes.length);
        await Promise.allSettled(sent);
        inner.mock.restoreAll();
        await apply(text, SECRETS);
        assert.deepEqual((await plan(text, SECRETS)).changes, []);
        const topics = (await kafka.admin.topics.list()).map((topic) => topic.name);
        states.add(
          topics.filter((topic) => topic.includes('mails')).join() +
            (await exportProject(target, { schemas: true, connectors: true })),
        );
      });
    assert.equal(states.size, 1, [...states].join('\n'));
  });

/** Lets the first `limit` calls through, and fails the others. Returns the list of the former. */
function cutOffAfter(
  t: TestContext,
  limit: number,
  methods: readonly [object, string][],
): Promise<unknown>[] {
  const sent: Promise<unknown>[] = [];
  for (const [object, name] of methods) {
    const owner = object as Record<string, (...args: unknown[]) => Promise<unknown>>;
    const original = owner[name]!.bind(owner);
    t.mock.method(owner, name, async (...args: unknown[]) => {
      if (sent.length === limit) throw new Error('interrupted');
      if (!COUNTS_READS && isRead(args)) return original(...args);
      sent.push(original(...args));
      return sent.at(-1);
    });
  }
  return sent;
}

/** @param args of a Kafka request or of a call to the worker's API */
function isRead([method, api]: readonly unknown[]): boolean {
  const name = (api as { request?: { name: string } }).request?.name ?? '';
  return method === 'GET' || /^(?:Metadata|Describe|List|Fetch|Find)/.test(name);
}
