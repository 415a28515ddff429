// Tier: slow, because it takes many seconds.
// Tests group membership on a simulated cluster. Members randomly join, leave, crash, lose connectivity and
// change subscriptions, and revocation callbacks are slow. No partition may ever have two owners, and each
// must have one at the end.
//
//   GROUP_SEEDS=1000 node --test test/features/client/group/simulated-groups.test.ts     runs more seeds
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BROKER_HOST, simulate, type SimulatedCluster } from '@moldau/broker/test-support';
import { openCluster, type OpenCluster } from '@moldau/client/cluster';
import { createMembership, type Membership } from '@moldau/client/service';
import type { GroupOptions } from '@moldau/client/test-support/internals';
import type { TopicPartition } from '@moldau/client';
import type { SeededRandom, SimulatedProcessClock } from '@moldau/runtime/simulated';
import { shortOrLong } from '@moldau/runtime/test-support';
import { createTopic } from './create-topic.ts';
import { GroupLedger } from './group-ledger.ts';

const TOPICS = ['apples', 'pears', 'plums'];
const PARTITIONS = 5;
const SESSION_TIMEOUT_MS = 6_000;
/** The time within which a group must stabilize. */
const STABILIZE_MS = 60_000;

const OPTIONS: GroupOptions = {
  groupId: 'group',
  protocol: 'auto',
  assignors: ['cooperative-sticky'],
  sessionTimeout: SESSION_TIMEOUT_MS,
  heartbeatInterval: 1_000,
  rebalanceTimeout: 10_000,
};

interface SimulatedMember {
  readonly name: string;
  readonly clock: SimulatedProcessClock;
  readonly cluster: OpenCluster;
  readonly membership: Membership;
}

class GroupSimulation {
  readonly ledger: GroupLedger;
  readonly #simulation: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #options: GroupOptions;
  readonly #members: SimulatedMember[] = [];
  #count = 0;

  constructor(simulation: SimulatedCluster, options: GroupOptions) {
    this.#simulation = simulation;
    this.#random = simulation.random.fork();
    this.#options = options;
    this.ledger = new GroupLedger(() => Math.round(simulation.scheduler.clock.monotonic()));
  }

  get members(): readonly SimulatedMember[] {
    return this.#members;
  }

  async open(host: string): Promise<{ cluster: OpenCluster; clock: SimulatedProcessClock }> {
    const clock = this.#simulation.scheduler.clock.forProcess();
    const { host: broker, port } = this.#simulation.address();
    const cluster = openCluster({
      brokers: [`${broker}:${port}`],
      clientId: host,
      requestTimeout: 5_000,
      runtime: {
        clock,
        random: this.#simulation.scheduler.random.fork(),
        network: this.#simulation.network.host(host),
      },
    });
    return { cluster, clock };
  }

  async join(): Promise<void> {
    const name = `member${++this.#count}`;
    const { cluster, clock } = await this.open(name);
    const membership = createMembership(cluster, this.#options);
    membership.subscribe(TOPICS);
    membership.start(this.ledger.handler(name, (partitions) => this.#onRevoke(membership, partitions)));
    this.#members.push({ name, clock, cluster, membership });
  }

  /** Simulates finishing the processing and committing. */
  async #onRevoke(membership: Membership, partitions: readonly TopicPartition[]): Promise<void> {
    if (this.#random.integer(2) === 0) await this.#simulation.sleep(this.#random.integer(3_000));
    await this.commit(membership, partitions);
  }

  async commit(membership: Membership, partitions: readonly TopicPartition[]): Promise<void> {
    try {
      await membership.commit(partitions.map((partition) => ({ ...partition, offset: 1, leaderEpoch: -1 })));
    } catch {
      // The member may no longer own the partitions. The ledger checks ownership.
    }
  }

  async act(): Promise<void> {
    const { network, random } = this.#simulation;
    const victim = this.#members[random.integer(Math.max(1, this.#members.length))];
    const action = random.integer(8);
    if (action <= 2 || victim === undefined) {
      if (this.#members.length < 6) await this.join();
    } else if (action === 3) {
      await this.leave(victim);
    } else if (action === 4) {
      this.#crash(victim);
    } else if (action === 5) {
      this.ledger.events.push(`cut ${victim.name}`);
      network.resetConnections(victim.name, BROKER_HOST);
    } else if (action === 6) {
      const ms = random.integer(2 * SESSION_TIMEOUT_MS);
      this.ledger.events.push(`partition ${victim.name} for ${ms} ms`);
      network.partition(victim.name, BROKER_HOST);
      this.#simulation.scheduler.clock.setTimer(ms, () => network.heal(victim.name, BROKER_HOST));
    } else {
      victim.membership.subscribe(TOPICS.slice(random.integer(2)));
    }
  }

  async leave(member: SimulatedMember): Promise<void> {
    this.#members.splice(this.#members.indexOf(member), 1);
    // Like a consumer, stop processing first and then leave.
    this.ledger.removeMember(member.name);
    await member.membership.leave();
    await member.cluster.close();
  }

  #crash(member: SimulatedMember): void {
    this.#members.splice(this.#members.indexOf(member), 1);
    this.ledger.removeMember(member.name);
    member.clock.kill();
    this.#simulation.network.crash(member.name);
  }
}

async function run(seed: number, options: GroupOptions): Promise<readonly string[]> {
  let events: readonly string[] = [];
  try {
    await simulate({ seed, config: ['group.min.session.timeout.ms=1000'] }, async (simulation) => {
      const groups = new GroupSimulation(simulation, options);
      events = groups.ledger.events;
      const admin = await groups.open('admin');
      for (const topic of TOPICS) await createTopic(admin.cluster, topic, PARTITIONS);
      for (let i = 0; i < 12; i++) {
        await groups.act();
        await simulation.sleep(simulation.random.integer(i % 3 === 0 ? 8_000 : 1_500));
      }
      if (groups.members.length === 0) await groups.join();
      for (const { membership } of groups.members) membership.subscribe(TOPICS);
      await simulation.sleep(STABILIZE_MS);
      assert.deepEqual(groups.ledger.violations, []);
      assert.equal(groups.ledger.owners.size, TOPICS.length * PARTITIONS, 'every partition has an owner');
      const sizes = groups.members.map(({ name }) => groups.ledger.ownedBy(name).length);
      if (options.assignors[0] === 'cooperative-sticky') {
        assert.ok(
          Math.max(...sizes) - Math.min(...sizes) <= 1,
          `the assignment must be balanced: ${sizes.join(', ')}`,
        );
      }
      for (const { name, membership } of groups.members) {
        assert.equal(groups.ledger.states.get(name)?.state, 'running');
        const firstOwned = groups.ledger.ownedBy(name)[0];
        if (firstOwned === undefined) continue;
        const [topic, partition] = firstOwned.split('-');
        await membership.commit([
          { topic: topic!, partition: Number(partition), offset: 7, leaderEpoch: -1 },
        ]);
        const committed = await membership.committed([{ topic: topic!, partition: Number(partition) }]);
        assert.equal(committed[0]?.offset, 7);
      }
      while (groups.members.length > 0) await groups.leave(groups.members[0]!);
      await admin.cluster.close();
    });
  } catch (error) {
    process.stderr.write(`seed ${seed}\n${events.slice(-60).join('\n')}\n`);
    throw error;
  }
  return events;
}

const SEEDS = Number(process.env['GROUP_SEEDS'] ?? shortOrLong(4, 12));

for (const assignors of [['cooperative-sticky'], ['range'], ['cooperative-sticky', 'range']] as const) {
  test(`no partition has two owners, and each has one at the end: ${assignors.join(', ')}`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) await run(seed, { ...OPTIONS, assignors });
  });
}

test('is deterministic for a given seed', async () => {
  assert.deepEqual(await run(3, OPTIONS), await run(3, OPTIONS));
});
