// Upgrades from the previous release under load, as docs/operations/upgrading.md describes.
//
// Invariants that each case checks:
// - No client reports an error, and the load makes progress after every restart.
// - Each acknowledged record is stored once and in order, and no aborted record is visible.
// - A transaction that is open during the whole upgrade can commit afterwards.
// - Configs, SCRAM users, quotas and committed offsets are unchanged.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { connect, type Kafka, string, topic } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { type Deployment, FEW_INTERNAL_PARTITIONS, type OperationsCase, until } from './deployment.ts';
import { CURRENT_CLI, installPreviousRelease } from './previous-release.ts';
import { UPLOAD_LARGE_BATCHES } from '../../../harness/services.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';

const PARTITIONS = 2;
const input = topic('input', { value: string() });
const output = topic('output', { value: string() });
const pending = topic('pending', { value: string() });

const ROUND_INTERVAL_MS = 300;
/** The number of rounds that must complete after each restart. */
const ROUNDS_PER_STEP = 5;
/** Each step has one round with values of this size, which the cluster engine stores in objects. */
const OBJECT_BYTES = 600_000;
/** Longer than any restart, even on a loaded machine. */
const CLIENT_TIMEOUT_MS = 600_000;

/** A broker that can restart as either version, with the same data directory and port. */
class UpgradableBroker implements AsyncDisposable {
  readonly #versions: Readonly<Record<'previous' | 'current', BrokerProcess>>;
  #running: BrokerProcess | undefined;

  private constructor(previous: BrokerProcess, current: BrokerProcess) {
    this.#versions = { previous, current };
  }

  static async start(
    deployment: Deployment,
    name: string,
    flags: readonly string[],
  ): Promise<UpgradableBroker> {
    const port = await freePort();
    const configs = ['--set', 'group.initial.rebalance.delay.ms=0', ...FEW_INTERNAL_PARTITIONS];
    const create = (cli: readonly string[]): BrokerProcess => {
      const words = [
        ...cli,
        'serve',
        '--listen',
        '127.0.0.1:{port}',
        '--data',
        '{data}',
        ...configs,
        ...flags,
        ...UPLOAD_LARGE_BATCHES,
      ];
      return new BrokerProcess(join(deployment.directory, name), port, [], {
        command: words,
        env: deployment.shared.credentials,
        logFile: join(deployment.directory, `${name}.log`),
      });
    };
    const broker = new UpgradableBroker(create(await installPreviousRelease()), create(CURRENT_CLI));
    await broker.restartAs('previous');
    return broker;
  }

  get address(): string {
    return this.#running!.bootstrap;
  }

  async restartAs(version: 'previous' | 'current'): Promise<void> {
    await this.#running?.stop();
    this.#running = this.#versions[version];
    await this.#running.start();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#running?.kill();
  }
}

/**
 * An idempotent producer writes one record to each partition of `input` per round. A consumer group copies
 * the records to `output` in transactions.
 */
class Load {
  readonly #stop = new AbortController();
  readonly #stopCopying = new AbortController();
  readonly #producing: Promise<void>;
  readonly #copying: Promise<void>;
  readonly #kafka: Kafka;
  #rounds = 0;
  #largeRound = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(kafka: Kafka) {
    this.#kafka = kafka;
    const recordFailure = (error: unknown): void => void (this.#failure ??= { error });
    this.#producing = this.#produce().catch(recordFailure);
    this.#copying = this.#copy().catch(recordFailure);
  }

  async #produce(): Promise<void> {
    const producer = this.#kafka.producer({ deliveryTimeout: CLIENT_TIMEOUT_MS });
    for (; !this.#stop.signal.aborted; this.#rounds++) {
      const value = String(this.#rounds).padEnd(this.#rounds === this.#largeRound ? OBJECT_BYTES : 0);
      const records = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, value }));
      await producer.sendMany(input, records);
      await stimulusDelay(ROUND_INTERVAL_MS);
    }
  }

  async #copy(): Promise<void> {
    await this.#kafka.exactlyOnce(
      this.#kafka.consumer({ group: 'copy', topics: [input], from: 'earliest', autoCommit: false }),
      {
        transactionalId: 'copy',
        signal: this.#stopCopying.signal,
        handler: async (records, tx) => {
          for (const { partition, value } of records)
            await tx.send(output, { partition, value: value.trim() });
        },
      },
    );
  }

  #waitForCopies(rounds: number): Promise<void> {
    return until(`${rounds} rounds are copied`, async () => {
      if (this.#failure !== undefined) throw this.#failure.error;
      const offsets = await this.#kafka.admin.groups.committed('copy');
      return offsets.filter(({ offset }) => offset >= rounds).length === PARTITIONS;
    });
  }

  /** Resolves when new records have been produced to all partitions, and copied. */
  async waitForProgress(): Promise<void> {
    this.#largeRound = this.#rounds + 1;
    await this.#waitForCopies(this.#rounds + ROUNDS_PER_STEP);
  }

  /** Stops the load once everything is copied. Resolves to the number of rounds. */
  async finish(): Promise<number> {
    this.#stop.abort();
    await this.#producing;
    await this.#waitForCopies(this.#rounds);
    this.#stopCopying.abort();
    await this.#copying;
    if (this.#failure !== undefined) throw this.#failure.error;
    return this.#rounds;
  }
}

async function createState({ admin }: Kafka): Promise<void> {
  for (const { name } of [input, output, pending])
    await admin.topics.create({
      topic: name,
      partitions: PARTITIONS,
      configs: { 'retention.ms': '86400000' },
    });
  await admin.users.set({ user: 'alice', password: 'secret', mechanism: 'SCRAM-SHA-256' });
  await admin.quotas.alter({ entity: { user: 'alice' }, set: { producer_byte_rate: 1000 } });
  (await admin.groups.alterOffsets('idle', [{ topic: input.name, partition: 1, offset: 3 }])).orThrow();
}

async function assertState({ admin }: Kafka): Promise<void> {
  const configs = await admin.configs.describe({ type: 'topic', name: input.name });
  assert.equal(configs.get('retention.ms')?.value, '86400000');
  assert.equal((await admin.users.describe('alice')).credentials[0]?.mechanism, 'SCRAM-SHA-256');
  assert.deepEqual((await admin.quotas.describe({ user: 'alice' }))[0]?.values, { producer_byte_rate: 1000 });
  assert.equal((await admin.groups.committed('idle'))[0]?.offset, 3);
}

/** Returns the committed values of each partition. */
async function readTopic(deployment: Deployment, address: string, name: string): Promise<string[][]> {
  const args = ['-b', address, '--from', 'earliest', '--exit', '-f', '%p %s\\n'];
  const { status, stdout, stderr } = await deployment.cli('consume', name, ...args);
  assert.equal(status, 0, stderr);
  const partitions = Array.from({ length: PARTITIONS }, (): string[] => []);
  for (const line of stdout.split('\n').slice(0, -1)) partitions[Number(line[0])]!.push(line.slice(2).trim());
  return partitions;
}

/** Runs the steps in order under load, and checks the invariants. */
async function upgradeUnderLoad(
  deployment: Deployment,
  brokers: readonly UpgradableBroker[],
  steps: readonly (() => Promise<void>)[],
): Promise<void> {
  const addresses = brokers.map(({ address }) => address);
  await using kafka = connect({ brokers: addresses });
  await createState(kafka);
  const load = new Load(kafka);
  const transactional = kafka.producer({ transactionalId: 'pending', transactionTimeout: CLIENT_TIMEOUT_MS });
  const aborted = transactional.transaction(async (tx) => {
    await tx.send(pending, { partition: 0, value: 'aborted' });
    throw new Error('abort');
  });
  await assert.rejects(aborted, { message: 'abort' });
  await transactional.transaction(
    async (tx) => {
      await tx.send(pending, { partition: 0, value: 'before' });
      await load.waitForProgress();
      for (const step of steps) {
        await step();
        await load.waitForProgress();
      }
      await tx.send(pending, { partition: 1, value: 'after' });
    },
    { retries: 0 },
  );
  const rounds = await load.finish();
  await assertState(kafka);

  const values = Array.from({ length: rounds }, (_, round) => String(round));
  const expected = [
    [input, [values, values]],
    [output, [values, values]],
    [pending, [['before'], ['after']]],
  ] as const;
  // A transaction's records become visible only after its markers are written.
  await until('all transactions are complete', async () =>
    (await kafka.admin.transactions.list()).every(({ state }) => /^(?:complete|empty)/i.test(state)),
  );
  for (const [{ name }, partitions] of expected)
    assert.deepEqual(await readTopic(deployment, addresses[0]!, name), partitions, name);
}

async function upgradeCluster(deployment: Deployment): Promise<void> {
  await using a = await UpgradableBroker.start(deployment, 'a', deployment.clusterFlags());
  await using b = await UpgradableBroker.start(deployment, 'b', deployment.clusterFlags());
  const restart = (broker: UpgradableBroker, version: 'previous' | 'current') => async (): Promise<void> => {
    await broker.restartAs(version);
    await until('cluster status succeeds', async () => {
      return (await deployment.cli('cluster', 'status', '--cluster', deployment.url)).status === 0;
    });
  };
  // The old version must start on the migrated schema, and read what the new one wrote.
  const hasOldVersion = (await installPreviousRelease()) !== CURRENT_CLI;
  const rollback = hasOldVersion ? [restart(a, 'previous'), restart(a, 'current')] : [];
  await upgradeUnderLoad(deployment, [a, b], [restart(a, 'current'), ...rollback, restart(b, 'current')]);
}

async function upgradeSingleProcess(deployment: Deployment): Promise<void> {
  await using broker = await UpgradableBroker.start(deployment, 'single', []);
  // The second restart reads what the new version has written to the old directory.
  const restart = (): Promise<void> => broker.restartAs('current');
  await upgradeUnderLoad(deployment, [broker], [restart, restart]);
}

export const RELEASE_UPGRADE_CASES: readonly OperationsCase[] = [
  { name: 'upgrade-cluster', run: upgradeCluster },
  { name: 'upgrade-single-process', run: upgradeSingleProcess },
];
