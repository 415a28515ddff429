// Fails over several standbys of one busy primary, and checks that each is like a crash at its point.
//
//   Bank: transfers in transactions         schedules --> orders --exactlyOnce()--> invoices
//
// Invariant: after a failover, the Bank is right for the reported time, and each schedule from before that
// time causes exactly one invoice.
import assert from 'node:assert/strict';
import { Bank } from '@moldau/broker/test-support';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { loadAdminModules } from '../admin-modules.ts';
import { type Journal, runWithJournal } from '../applications/journal.ts';
import { BusyLoopDetector } from '../busy-loop-detector.ts';
import { HOUR, MINUTE, SECOND, type World } from '../world.ts';
import { findPointTime, localCluster } from './pair.ts';
import { Side } from './side.ts';

const FAILOVERS = 3;
const STEPS = 3;
const PARTITIONS = [0, 1];
const MAX_DELAY_MS = 2 * SECOND;
const CONFIG = [
  'log.cleaner.backoff.ms=300',
  'log.retention.check.interval.ms=500',
  'offsets.topic.num.partitions=3',
  'transaction.state.log.num.partitions=3',
];

/** Runs one seed, and throws the first violated guarantee. */
export async function runFailoverSimulation(swarm: Swarm): Promise<void> {
  await loadAdminModules();
  await runWithJournal(swarm, { seed: swarm.seed, config: CONFIG }, (world, journal) =>
    new FailoverSystem(world, swarm, journal).run(),
  );
}

class FailoverSystem {
  readonly #world: World;
  readonly #swarm: Swarm;
  readonly #journal: Journal;
  readonly #primary: Side;
  readonly #bank: Bank;
  /** When each schedule was acknowledged. Its value is its index. */
  readonly #scheduledAtMs: number[] = [];
  /** The number of the workload's results that each standby is known to have copied. */
  readonly #copiedResults = new Map<Side, number>();

  constructor(world: World, swarm: Swarm, journal: Journal) {
    this.#world = world;
    this.#swarm = swarm;
    this.#journal = journal;
    this.#primary = new Side(world, 'primary', world.brokers);
    this.#bank = new Bank(localCluster(this.#primary));
  }

  async run(): Promise<void> {
    const world = this.#world;
    // Unlike that of the other simulations, this workload never pauses. Each standby also copies all earlier
    // results, which takes one fetch per batch with small limits.
    world.busyLoopDetector = new BusyLoopDetector(() =>
      this.#copiedResults.values().reduce((sum, copied) => sum + copied, this.#resultCount),
    );
    for (const topic of ['orders', 'invoices'])
      await this.#primary.kafka.admin.topics.create({ topic, partitions: PARTITIONS.length });
    await this.#bank.start(HOUR);
    this.#startBilling(this.#primary);
    void this.#sendSchedules();
    for (let round = 0; round < FAILOVERS; round++) {
      const name = `standby${round}`;
      const standby = new Side(world, name, await world.addCluster(name, { config: CONFIG }));
      const maxBytesPerSecond = this.#swarm.limit('rate limit', 0, 30_000);
      await standby.follow(this.#primary, { standby: true, maxBytesPerSecond });
      await this.#awaitNewPoint(standby);
      for (let step = 0; step < STEPS; step++)
        if (this.#swarm.runs(`${round}.${step}`)) await this.#injectFault(standby);
      const atMs = await this.#failOver(standby);
      await this.#bank.check(localCluster(standby), atMs);
      await this.#checkInvoices(standby, atMs);
      standby.brokers.crash(0);
    }
  }

  get #resultCount(): number {
    return this.#bank.commitCount + this.#scheduledAtMs.length;
  }

  async #sendSchedules(): Promise<void> {
    const { clock, random } = this.#world;
    const producer = this.#world.connect().producer();
    for (let id = 0; ; id++) {
      const deliverAt = Math.ceil(clock.now()) + random.integer(MAX_DELAY_MS);
      await producer.send('orders', { key: `${id}`, value: `${id}`, deliverAt });
      this.#scheduledAtMs.push(clock.now());
      await this.#pause(300);
    }
  }

  #startBilling({ brokers }: Side): { kill(): void } {
    const process = this.#world.spawn('billing', brokers);
    const kafka = process.connect();
    void kafka.exactlyOnce(kafka.consumer({ group: 'billing', topics: ['orders'], from: 'earliest' }), {
      transactionalId: 'billing',
      handler: async (records, transaction) => {
        for (const { value } of records) await transaction.send('invoices', { key: value, value });
      },
    });
    return process;
  }

  #pause(maxMs: number): Promise<void> {
    return this.#world.sleep(this.#world.random.integer(maxMs));
  }

  async #awaitNewPoint(standby: Side): Promise<void> {
    const { clock } = this.#world;
    const sinceMs = clock.now();
    const results = this.#resultCount;
    for (;;) {
      const status = await standby.status();
      if ((findPointTime(status.notices) ?? 0) >= sinceMs) break;
      assert(clock.now() < sinceMs + MINUTE, `the point does not advance: ${JSON.stringify(status)}`);
      await this.#world.sleep(SECOND / 2);
    }
    this.#copiedResults.set(standby, results);
  }

  async #restart(side: Side, maxDownMs: number): Promise<void> {
    localCluster(side)[this.#world.random.chance(0.5) ? 'powerCut' : 'processCrash']();
    await this.#pause(maxDownMs);
    await side.brokers.start(0);
  }

  async #injectFault(standby: Side): Promise<void> {
    const primary = this.#primary;
    const faults: Record<string, () => Promise<unknown>> = {
      'primary crash': () => this.#restart(primary, 300),
      'standby crash': () => this.#restart(standby, 3 * SECOND),
      'broken link': async () => {
        standby.setLink(primary, 'partition');
        await this.#pause(3 * SECOND);
        standby.setLink(primary, 'heal');
      },
      'new topic': () => primary.kafka.admin.topics.create(`new-${Math.floor(this.#world.clock.now())}`),
      'new point': () => this.#awaitNewPoint(standby),
    };
    const name = this.#swarm.pick(this.#world.random, Object.keys(faults));
    this.#journal.note(name ?? 'nothing');
    if (name !== undefined) await faults[name]!();
    await this.#pause(2 * SECOND);
  }

  /** Resolves to the time of the point. */
  async #failOver(standby: Side): Promise<number> {
    const world = this.#world;
    standby.setLink(this.#primary, 'partition');
    if (world.random.chance(0.3)) await this.#restart(standby, 100);
    // The standby's own compaction gets time to pass the point.
    await world.sleep(SECOND);
    const { findings } = await standby.alter('failover', { dryRun: true });
    this.#journal.note(JSON.stringify(findings.map(({ topic, message }) => [topic, message])));
    assert(!findings.some(({ kind }) => kind === 'outside-point'), 'a partition is outside the point');
    if (world.random.chance(0.5)) {
      const interrupted = standby.alter('failover').catch(() => {});
      await this.#pause(100);
      this.#journal.note(`crash in the state ${standby.mirrorState}`);
      await this.#restart(standby, 100);
      await interrupted;
    }
    if (standby.mirrorState === 'following') await standby.alter('failover');
    assert(await world.until(MINUTE, () => standby.mirrorState === 'failed-over'), 'the failover hangs');
    this.#journal.note('writable');
    return findPointTime(findings) ?? assert.fail('the standby has no point');
  }

  async #checkInvoices(standby: Side, atMs: number): Promise<void> {
    const readIds = async (topic: string): Promise<number[]> => {
      const logs = await Promise.all(PARTITIONS.map((partition) => standby.readLog({ topic, partition })));
      return logs.flatMap(({ visible }) => visible.map(({ value }) => Number(value))).sort((a, b) => a - b);
    };
    const billing = this.#startBilling(standby);
    await this.#world.sleep(MAX_DELAY_MS + 4 * SECOND);
    const orders = await readIds('orders');
    assert.deepEqual(orders, [...orders.keys()], 'a schedule was lost or delivered twice');
    const acknowledged = this.#scheduledAtMs.filter((ms) => ms < atMs).length;
    const sent = this.#scheduledAtMs.filter((ms) => ms < atMs + 1).length + 1;
    assert(
      orders.length >= acknowledged && orders.length <= sent,
      `${orders.length} of ${acknowledged} orders`,
    );
    assert.deepEqual(await readIds('invoices'), orders, 'an order was not billed exactly once');
    billing.kill();
  }
}
