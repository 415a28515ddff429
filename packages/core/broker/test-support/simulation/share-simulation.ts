// A deterministic simulation of a share group under faults. Members accept, release, reject or abandon
// records, while the broker crashes and loses power. The run checks that:
//
// - a record is never redelivered after its acceptance or rejection was confirmed;
// - a record is never held by two members at the same time;
// - every record is eventually delivered and completed;
// - a rejected record gets a dead letter with its value, even if its partition is inaccessible for a while.
import { ErrorCode } from '@moldau/protocol';
import type { ShareFetchResponse } from '@moldau/protocol/messages/share-fetch';
import { ConfigResourceType } from '../../src/config/config-resource.ts';
import type { LocalPartitionLog } from '../../src/storage/local/partition/local-partition-log.ts';
import { testBatch } from '../batches.ts';
import { setConfig } from '../requests/configs.ts';
import { createTopic, produce, readAll } from '../requests/topics.ts';
import { ShareMember } from '../requests/share.ts';
import { chooseBrokerLimits } from './engine.ts';
import { DisconnectedError } from './simulated-client.ts';
import { simulate, type ClusterOptions, type SimulatedCluster } from './simulated-cluster.ts';
import type { Swarm } from './swarm.ts';

export interface ShareSimulationResult {
  readonly violations: readonly string[];
  readonly deliveries: number;
  readonly crashes: number;
}

const RECORDS = 60;
const WORKERS = 3;
const LOCK_MS = 1_000;
const FAULTS_MS = 20_000;
const ACCEPT = 1;
const RELEASE = 2;
const REJECT = 3;
const DEAD_LETTER_TOPIC = 'dlq.jobs';

interface Holder {
  readonly member: ShareMember;
  readonly untilMs: number;
}

/** @param options `wrapDisk` wraps the disk, to verify that the simulation detects a broken guarantee */
export async function runShareSimulation(
  swarm: Swarm,
  options: Pick<ClusterOptions, 'wrapDisk'> = {},
): Promise<ShareSimulationResult> {
  let result: ShareSimulationResult | undefined;
  const config = ['group.share.record.lock.duration.ms=1000', 'group.share.delivery.count.limit=10'];
  await simulate(
    {
      ...options,
      seed: swarm.seed,
      config: [...config, ...chooseBrokerLimits(swarm), 'share.coordinator.state.topic.num.partitions=2'],
    },
    async (cluster) => {
      const simulation = new ShareGroupSimulation(cluster, swarm);
      await simulation.run();
      result = simulation;
    },
  );
  return result as ShareSimulationResult;
}

class ShareGroupSimulation {
  readonly #cluster: SimulatedCluster;
  readonly #swarm: Swarm;
  readonly violations: string[] = [];
  readonly #holders = new Map<number, Holder>();
  readonly #done = new Set<number>();
  /** The member that received each record last. */
  readonly #delivered = new Map<number, ShareMember>();
  readonly #rejected = new Set<number>();
  deliveries = 0;
  crashes = 0;
  #isFinished = false;

  constructor(cluster: SimulatedCluster, swarm: Swarm) {
    this.#swarm = swarm;
    this.#cluster = cluster;
  }

  async run(): Promise<void> {
    const cluster = this.#cluster;
    const client = await cluster.connect();
    await createTopic(client, 'jobs');
    for (let from = 0; from < RECORDS; from += 4)
      await produce(client, 'jobs', testBatch([0, 1, 2, 3].map((i) => `${from + i}`)));
    await (await ShareMember.create(client, 'jobs')).initializeState();
    const hasDeadLetters = this.#swarm.limit('dead-letters', false, true);
    if (hasDeadLetters) {
      const group = { resourceType: ConfigResourceType.GROUP, resourceName: 'group' };
      await setConfig(client, group, 'errors.deadletterqueue.topic.name', DEAD_LETTER_TOPIC);
      await setConfig(client, group, 'errors.deadletterqueue.copy.record.enable', 'true');
    }
    const workers = Array.from({ length: WORKERS }, (_, at) => this.#work(at + 1));
    if (hasDeadLetters) {
      // Dead letters stay pending until their topic exists.
      const configs = { 'errors.deadletterqueue.group.enable': 'true' };
      const created = cluster
        .sleep(cluster.random.integer(3_000))
        .then(() => createTopic(client, DEAD_LETTER_TOPIC, 1, configs));
      await Promise.all([created, this.#swarm.enables('deny-access', 0.7) && this.#denyAccess()]);
    }
    const endMs = cluster.now() + FAULTS_MS;
    for (let step = 0; cluster.now() < endMs; step++) {
      await cluster.sleep(cluster.random.integer(3_000));
      if (this.#swarm.runs(`${step}`)) await this.#crash();
    }
    this.#isFinished = true;
    await Promise.all(workers);
    await this.#finish();
    if (hasDeadLetters) await this.#checkDeadLetters();
  }

  /** Makes the files of the source partition inaccessible for some seconds. */
  async #denyAccess(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.sleep(cluster.random.integer(2_000));
    this.#swarm.note(cluster.scheduler.clock.monotonic(), 'deny access');
    cluster.disk.faults.deny('/jobs-0');
    // The broker notices the denial only when it uses a file.
    for (const { id, log } of cluster.running.brokers[0]!.context.partitions.all())
      if (id.topic === 'jobs') await (log as LocalPartitionLog).flush();
    await cluster.sleep(cluster.random.integer(10_000));
    cluster.disk.faults.clear();
  }

  async #checkDeadLetters(): Promise<void> {
    await this.#cluster.sleep(15_000);
    const letters = await readAll(await this.#cluster.connect(), DEAD_LETTER_TOPIC);
    for (const offset of this.#rejected)
      if (!letters.some(({ value }) => value === `${offset}`))
        this.violations.push(`${offset} was rejected, but no dead letter has its value`);
  }

  async #crash(): Promise<void> {
    const cluster = this.#cluster;
    this.crashes++;
    const fault = this.#swarm.pick(cluster.random, ['power-cut', 'kill']) ?? 'power-cut';
    this.#swarm.note(cluster.scheduler.clock.monotonic(), fault);
    if (fault === 'power-cut') cluster.powerCut();
    else cluster.processCrash();
    // A crash releases all acquired records.
    this.#holders.clear();
    const started = cluster.start();
    if (!this.#swarm.limit('recovery-faults', false, true) || cluster.random.chance(0.5)) return started;
    await Promise.race([started, cluster.sleep(cluster.random.integer(20))]);
    return this.#crash();
  }

  async #work(number: number): Promise<void> {
    while (!this.#isFinished) {
      try {
        const member = await ShareMember.create(await this.#cluster.connect(), 'jobs', number);
        await this.#session(member);
      } catch (error) {
        if (!(error instanceof DisconnectedError)) throw error;
        await this.#cluster.sleep(100);
      }
    }
  }

  /** Fetches a few times, then either closes the session or just disconnects. */
  async #session(member: ShareMember): Promise<void> {
    const { random } = this.#cluster;
    for (let remaining = 1 + random.integer(8); remaining > 0 && !this.#isFinished; remaining--) {
      const strict = random.integer(2);
      const response = await member.fetch([], {
        maxWaitMs: 200,
        maxRecords: 1 + random.integer(10),
        shareAcquireMode: strict,
      });
      if (response.errorCode !== ErrorCode.NONE) break;
      if (response.responses[0]?.partitions[0]?.errorCode) await this.#cluster.sleep(100);
      const offsets = this.#recordDelivery(member, response);
      if (random.integer(4) === 0) await this.#cluster.sleep(random.integer(2 * LOCK_MS));
      await this.#acknowledge(
        member,
        offsets.filter(() => random.integer(5) > 0),
      );
    }
    this.#releaseAll(member);
    if (random.integer(2) === 0) await member.acknowledge([], true);
    member.client.disconnect();
  }

  #recordDelivery(member: ShareMember, { responses }: ShareFetchResponse): number[] {
    const nowMs = this.#cluster.now();
    const offsets: number[] = [];
    for (const { firstOffset, lastOffset } of responses[0]?.partitions[0]?.acquiredRecords ?? [])
      for (let offset = firstOffset; offset <= lastOffset; offset++) offsets.push(offset);
    for (const offset of offsets) {
      const holder = this.#holders.get(offset);
      if (this.#done.has(offset)) this.violations.push(`${offset} was delivered after it was completed`);
      if (holder !== undefined && holder.untilMs > nowMs)
        this.violations.push(
          `${offset} was delivered to ${member.memberId} while ${holder.member.memberId} holds it`,
        );
      this.#holders.set(offset, { member, untilMs: nowMs + LOCK_MS - 50 });
      this.#delivered.set(offset, member);
      this.deliveries++;
    }
    return offsets;
  }

  async #acknowledge(member: ShareMember, offsets: readonly number[]): Promise<void> {
    const { random } = this.#cluster;
    const acks = offsets.map((offset) => {
      const type =
        this.#swarm.pick(random, [ACCEPT, ACCEPT, ACCEPT, REJECT, RELEASE], (n) => `ack-${n}`) ?? ACCEPT;
      return { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [type] };
    });
    if (acks.length === 0) return;
    // Another member may acquire a released record before the response arrives.
    for (const { firstOffset } of acks) this.#holders.delete(firstOffset);
    const response = await member.acknowledge(acks);
    if (response.errorCode !== 0 || response.responses[0]?.partitions[0]?.errorCode !== ErrorCode.NONE)
      return;
    for (const { firstOffset, acknowledgeTypes } of acks) {
      if (acknowledgeTypes[0] !== RELEASE) this.#done.add(firstOffset);
      // As in Kafka, a late acknowledgement of a completed record succeeds without effect.
      if (acknowledgeTypes[0] === REJECT && this.#delivered.get(firstOffset) === member)
        this.#rejected.add(firstOffset);
    }
  }

  #releaseAll(member: ShareMember): void {
    for (const [offset, holder] of this.#holders) if (holder.member === member) this.#holders.delete(offset);
  }

  /** After the faults, one member completes all remaining records. */
  async #finish(): Promise<void> {
    await this.#cluster.sleep(2 * LOCK_MS);
    const member = await ShareMember.create(await this.#cluster.connect(), 'jobs', WORKERS + 1);
    for (let emptyFetches = 0; emptyFetches < 3;) {
      const offsets = this.#recordDelivery(member, await member.fetch([], { maxWaitMs: LOCK_MS }));
      emptyFetches = offsets.length === 0 ? emptyFetches + 1 : 0;
      if (offsets.length === 0) continue;
      const accepted = {
        firstOffset: offsets[0] ?? 0,
        lastOffset: offsets.at(-1) ?? 0,
        acknowledgeTypes: [ACCEPT],
      };
      // Use one range only if the offsets are contiguous.
      const acks =
        offsets.length === accepted.lastOffset - accepted.firstOffset + 1 ? [accepted] : acceptEach(offsets);
      const response = await member.acknowledge(acks);
      if (response.responses[0]?.partitions[0]?.errorCode !== ErrorCode.NONE)
        this.violations.push(`the only member cannot accept ${offsets.join(' ')}`);
    }
    for (let offset = 0; offset < RECORDS; offset++)
      if (!this.#delivered.has(offset)) this.violations.push(`${offset} was never delivered`);
  }
}

const acceptEach = (offsets: readonly number[]) =>
  offsets.map((offset) => ({ firstOffset: offset, lastOffset: offset, acknowledgeTypes: [ACCEPT] }));
