// A deterministic simulation of a share group under faults. Members accept, release, reject or abandon
// records, while the broker crashes and loses power. The run checks that:
//
// - a record is never redelivered after its acceptance or rejection was confirmed;
// - a record is never held by two members at the same time;
// - every record is eventually delivered and completed.
import { ErrorCode } from '@moldau/protocol';
import type { ShareFetchResponse } from '@moldau/protocol/generated/share-fetch.ts';
import { batchOf } from './batches.ts';
import { createTopic, produce } from './calls.ts';
import { ShareMember } from './share-calls.ts';
import { Disconnected } from './simulated-client.ts';
import { simulate, type ClusterOptions, type SimulatedCluster } from './simulated-cluster.ts';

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

interface Holder {
  readonly member: ShareMember;
  readonly untilMs: number;
}

class JobQueue {
  readonly #cluster: SimulatedCluster;
  readonly violations: string[] = [];
  readonly #holders = new Map<number, Holder>();
  readonly #done = new Set<number>();
  readonly #delivered = new Set<number>();
  deliveries = 0;
  crashes = 0;
  #isOver = false;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
  }

  async run(): Promise<void> {
    const cluster = this.#cluster;
    const client = await cluster.connect();
    await createTopic(client, 'jobs');
    for (let from = 0; from < RECORDS; from += 4)
      await produce(client, 'jobs', batchOf(['a', 'b', 'c', 'd']));
    await (await ShareMember.of(client, 'jobs')).begin();
    const workers = Array.from({ length: WORKERS }, (_, at) => this.#work(at + 1));
    const endMs = cluster.now() + FAULTS_MS;
    while (cluster.now() < endMs) {
      await cluster.sleep(cluster.random.integer(3_000));
      await this.#crash();
    }
    this.#isOver = true;
    await Promise.all(workers);
    await this.#finish();
  }

  async #crash(): Promise<void> {
    const cluster = this.#cluster;
    this.crashes++;
    if (cluster.random.integer(2) === 0) cluster.powerCut();
    else cluster.processCrash();
    // A crash releases all acquired records.
    this.#holders.clear();
    await cluster.start();
  }

  async #work(number: number): Promise<void> {
    while (!this.#isOver) {
      try {
        const member = await ShareMember.of(await this.#cluster.connect(), 'jobs', number);
        await this.#session(member);
      } catch (error) {
        if (!(error instanceof Disconnected)) throw error;
        await this.#cluster.sleep(100);
      }
    }
  }

  /** Fetches a few times, then either closes the session or just disconnects. */
  async #session(member: ShareMember): Promise<void> {
    const { random } = this.#cluster;
    for (let left = 1 + random.integer(8); left > 0 && !this.#isOver; left--) {
      const strict = random.integer(2);
      const answer = await member.fetch([], {
        maxWaitMs: 200,
        maxRecords: 1 + random.integer(10),
        shareAcquireMode: strict,
      });
      if (answer.errorCode !== ErrorCode.NONE) break;
      const offsets = this.#deliveredTo(member, answer);
      if (random.integer(4) === 0) await this.#cluster.sleep(random.integer(2 * LOCK_MS));
      await this.#acknowledge(
        member,
        offsets.filter(() => random.integer(5) > 0),
      );
    }
    this.#lost(member);
    if (random.integer(2) === 0) await member.acknowledge([], true);
    member.client.disconnect();
  }

  #deliveredTo(member: ShareMember, { responses }: ShareFetchResponse): number[] {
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
      this.#delivered.add(offset);
      this.deliveries++;
    }
    return offsets;
  }

  async #acknowledge(member: ShareMember, offsets: readonly number[]): Promise<void> {
    const { random } = this.#cluster;
    const said = offsets.map((offset) => {
      const type = [ACCEPT, ACCEPT, ACCEPT, REJECT, RELEASE][random.integer(5)] ?? ACCEPT;
      return { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [type] };
    });
    if (said.length === 0) return;
    // Another member may acquire a released record before the response arrives.
    for (const { firstOffset } of said) this.#holders.delete(firstOffset);
    const answer = await member.acknowledge(said);
    if (answer.errorCode !== 0 || answer.responses[0]?.partitions[0]?.errorCode !== ErrorCode.NONE) return;
    for (const { firstOffset, acknowledgeTypes } of said)
      if (acknowledgeTypes[0] !== RELEASE) this.#done.add(firstOffset);
  }

  #lost(member: ShareMember): void {
    for (const [offset, holder] of this.#holders) if (holder.member === member) this.#holders.delete(offset);
  }

  /** After the faults, one member completes all remaining records. */
  async #finish(): Promise<void> {
    await this.#cluster.sleep(2 * LOCK_MS);
    const member = await ShareMember.of(await this.#cluster.connect(), 'jobs', WORKERS + 1);
    for (let quiet = 0; quiet < 3;) {
      const offsets = this.#deliveredTo(member, await member.fetch([], { maxWaitMs: LOCK_MS }));
      quiet = offsets.length === 0 ? quiet + 1 : 0;
      if (offsets.length === 0) continue;
      const accepted = {
        firstOffset: offsets[0] ?? 0,
        lastOffset: offsets.at(-1) ?? 0,
        acknowledgeTypes: [ACCEPT],
      };
      // Use one range only if the offsets are contiguous.
      const said =
        offsets.length === accepted.lastOffset - accepted.firstOffset + 1 ? [accepted] : each(offsets);
      const answer = await member.acknowledge(said);
      if (answer.responses[0]?.partitions[0]?.errorCode !== ErrorCode.NONE)
        this.violations.push(`the only member cannot accept ${offsets.join(' ')}`);
    }
    for (let offset = 0; offset < RECORDS; offset++)
      if (!this.#delivered.has(offset)) this.violations.push(`${offset} was never delivered`);
  }
}

const each = (offsets: readonly number[]) =>
  offsets.map((offset) => ({ firstOffset: offset, lastOffset: offset, acknowledgeTypes: [ACCEPT] }));

/** @param options `wrapDisk` wraps the disk, to verify that the simulation detects a broken guarantee */
export async function runShareSimulation(
  seed: number,
  options: Pick<ClusterOptions, 'wrapDisk'> = {},
): Promise<ShareSimulationResult> {
  let result: ShareSimulationResult | undefined;
  const settings = ['group.share.record.lock.duration.ms=1000', 'group.share.delivery.count.limit=10'];
  await simulate(
    { ...options, seed, settings: [...settings, 'share.coordinator.state.topic.num.partitions=2'] },
    async (cluster) => {
      const queue = new JobQueue(cluster);
      await queue.run();
      result = queue;
    },
  );
  return result as ShareSimulationResult;
}
