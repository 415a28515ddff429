// Tests groups that mix our members with Java and librdkafka members, with either side as group leader. After
// every join or leave, each partition must have one owner and the assignment must be balanced.
import assert from 'node:assert/strict';
import { describe, test, type TestContext } from 'node:test';
import { openCluster } from '@moldau/client/cluster';
import { createMembership, type Membership } from '@moldau/client/service';
import { waitUntil } from '@moldau/runtime/test-support';
import { isSkippable } from '../../../harness/missing-tool.ts';
import { clusterForFile } from '../cluster-under-test.ts';
import { createTopic } from './create-topic.ts';
import {
  javaMember,
  librdkafkaMember,
  type ThirdPartyMember,
  type MemberOptions,
} from './third-party-member.ts';
import { GroupLedger } from './group-ledger.ts';

const PARTITIONS = 7;
/** The time allowed for a group to stabilize. It covers a JVM startup and a session timeout. */
const TIMEOUT_MS = 120_000;

const testCluster = await clusterForFile();
const cluster = testCluster.use(openCluster({ brokers: testCluster.brokers }));

class MixedGroup {
  readonly ledger = new GroupLedger();
  readonly options: MemberOptions;
  readonly thirdParty: ThirdPartyMember[] = [];
  readonly #ours = new Map<string, Membership>();

  constructor(options: MemberOptions) {
    this.options = options;
  }

  join(name: string): void {
    const { group, protocol, assignor, topic } = this.options;
    const membership = createMembership(cluster, {
      groupId: group,
      protocol,
      assignors: assignor === 'default' ? ['cooperative-sticky', 'range'] : [assignor],
      sessionTimeout: 6_000,
      heartbeatInterval: 300,
      rebalanceTimeout: 10_000,
    });
    membership.subscribe([topic]);
    membership.start(this.ledger.handler(name));
    this.#ours.set(name, membership);
  }

  async leave(name: string): Promise<void> {
    this.ledger.removeMember(name);
    await this.#ours.get(name)!.leave();
    this.#ours.delete(name);
  }

  /** Waits until each partition has one owner and the assignment sizes differ by at most one. */
  async waitUntilStable(step: string): Promise<void> {
    await waitUntil(() => this.#isStable(), {
      timeoutMs: TIMEOUT_MS,
      intervalMs: 50,
      message: () =>
        `${step}: the group did not stabilize; ours ${JSON.stringify([...this.ledger.owners])}, theirs ` +
        `${JSON.stringify(this.thirdParty.map(({ owned }) => owned))}\n` +
        [...this.ledger.events, ...this.thirdParty.flatMap(({ lines }) => lines.slice(-12))].join('\n'),
    });
    assert.deepEqual(this.ledger.violations, []);
  }

  #isStable(): boolean {
    const assignments = [
      ...[...this.#ours.keys()].map((name) => this.ledger.ownedBy(name)),
      ...this.thirdParty.map(({ owned }) => owned),
    ];
    const sizes = assignments.map((assignment) => assignment.length);
    const all = assignments.flat();
    return (
      all.length === PARTITIONS &&
      new Set(all).size === PARTITIONS &&
      Math.max(...sizes) - Math.min(...sizes) <= 1
    );
  }

  async end(): Promise<void> {
    await Promise.all([
      ...this.thirdParty.map((member) => member.stop()),
      ...[...this.#ours.values()].map((member) => member.leave()),
    ]);
  }
}

/** Runs `body` with a new group on a new topic. Skips the test if a third-party client is not installed. */
async function withMixedGroup(
  t: TestContext,
  protocol: MemberOptions['protocol'],
  assignor: MemberOptions['assignor'],
  body: (mixed: MixedGroup) => Promise<void>,
): Promise<void> {
  const topic = testCluster.uniqueName('mixed');
  const group = testCluster.uniqueName('mixed-group');
  await createTopic(cluster, topic, PARTITIONS);
  const mixed = new MixedGroup({ brokers: testCluster.brokers, group, topic, protocol, assignor });
  try {
    await body(mixed);
  } catch (error) {
    if (!isSkippable(error)) throw error;
    t.skip((error as Error).message);
  } finally {
    await mixed.end();
  }
}

const THIRD_PARTY_CLIENTS = { java: javaMember, librdkafka: librdkafkaMember };

// Run the tests concurrently, because they mostly wait for JVMs, sessions and heartbeats.
describe('groups with third-party members', { concurrency: 4 }, () => {
  for (const [library, start] of Object.entries(THIRD_PARTY_CLIENTS)) {
    for (const assignor of ['cooperative-sticky', 'range'] as const) {
      for (const first of ['ours', 'theirs'] as const) {
        test(`${library}, ${assignor}: ${first} joins first`, (t) =>
          withMixedGroup(t, 'classic', assignor, async (mixed) => {
            if (first === 'ours') {
              mixed.join('one');
              await mixed.waitUntilStable('one of ours');
            }
            mixed.thirdParty.push(await start(mixed.options));
            if (first === 'theirs') await mixed.waitUntilStable('one of theirs');
            else await mixed.waitUntilStable('ours and theirs');
            mixed.join('two');
            await mixed.waitUntilStable('another of ours');
            if (first === 'ours') {
              await mixed.leave('one');
              await mixed.waitUntilStable('our first left');
            } else {
              await mixed.thirdParty.shift()!.stop();
              await mixed.waitUntilStable('theirs left');
            }
          }));
      }
    }
  }

  test('java, consumer protocol (KIP-848)', async (t) => {
    const version = await cluster.version(
      'any',
      (await import('@moldau/client/test-support/internals')).CONSUMER_GROUP_HEARTBEAT,
    );
    if (version === undefined || cluster.feature('group.version') < 1) {
      t.skip('these brokers do not support the consumer protocol');
      return;
    }
    await withMixedGroup(t, 'consumer', 'range', async (mixed) => {
      mixed.join('one');
      await mixed.waitUntilStable('one of ours');
      mixed.join('two');
      await mixed.waitUntilStable('two of ours');
      mixed.thirdParty.push(await javaMember(mixed.options));
      await mixed.waitUntilStable('ours and theirs');
      await mixed.leave('one');
      await mixed.waitUntilStable('one of ours left');
      await mixed.thirdParty.shift()!.stop();
      await mixed.waitUntilStable('theirs left');
    });
  });
});
