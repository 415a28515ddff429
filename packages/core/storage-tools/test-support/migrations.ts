// Simulated storage of both engines, for migration tests.
import assert from 'node:assert/strict';
import { type BrokerConfig, getTopicConfig, parseBrokerConfig } from '@moldau/broker/config';
import type { MetadataImage } from '@moldau/broker/metadata';
import {
  localStorageEngine,
  openLocalMetadataStore,
  Partition,
  SecretsKey,
} from '@moldau/broker/local-storage';
import { silentLogger } from '@moldau/broker/logger';
import type { AbortedTransaction, PartitionId } from '@moldau/broker/storage';
import { ClusterLogStore } from '@moldau/broker/test-support/internals';
import {
  databaseFaults,
  FaultyConnection,
  SimulatedMaintenance,
  SimulatedSequencer,
} from '@moldau/broker/test-support/storage';
import type { Clock, Disk } from '@moldau/runtime';
import {
  SimulatedClock,
  SimulatedDisk,
  SimulatedObjectStore,
  type SimulatedScheduler,
} from '@moldau/runtime/simulated';
import { computeDigest, type PartitionDigest } from '../src/migrate/copy-partition.ts';
import type { MigrationEndpoint } from '../src/migrate/migrate.ts';

export function defaultConfig(): BrokerConfig {
  const outcome = parseBrokerConfig('', []);
  assert('config' in outcome);
  return outcome.config;
}

/** Returns a function that opens a data directory as a broker does at startup. */
export function localStorageOpener(
  scheduler: SimulatedScheduler,
  disk: Disk,
  directory: string,
  clock: Clock = scheduler.clock,
): () => Promise<MigrationEndpoint> {
  return () =>
    localStorageEngine('fsync')({
      clock,
      random: scheduler.random.fork(),
      disk,
      dir: directory,
      brokers: 1,
      maxOpenFiles: 100,
      config: defaultConfig(),
      logger: silentLogger(),
      onFatal: (reason) => assert.fail(reason),
    });
}

/**
 * The cluster engine's log store on a simulated sequencer and object store. The metadata is on a simulated
 * disk.
 */
export class SimulatedClusterStorage {
  readonly #scheduler: SimulatedScheduler;
  readonly #sequencer = new SimulatedSequencer();
  readonly #objects: SimulatedObjectStore;
  readonly #epochs = new Map<string, number>();
  #disk = new SimulatedDisk();
  /** The resources of the current process. `crash` replaces them. */
  #process: ReturnType<typeof newProcess>;

  constructor(scheduler: SimulatedScheduler) {
    this.#scheduler = scheduler;
    this.#objects = new SimulatedObjectStore({ scheduler });
    this.#process = newProcess(scheduler, this.#objects);
  }

  /** Kills the current process. */
  crash(): void {
    const { clock, objects, database } = this.#process;
    for (const resource of [clock, objects, database]) resource.kill();
    this.#disk.processCrash();
    this.#disk = this.#disk.restart();
    this.#process = newProcess(this.#scheduler, this.#objects);
  }

  readonly open = async (): Promise<MigrationEndpoint> => {
    const { database, ...runtime } = this.#process;
    const metadata = await openLocalMetadataStore({ disk: this.#disk, directory: '/metadata' });
    this.#fence(metadata.image);
    metadata.subscribe((image) => this.#fence(image));
    const logs = new ClusterLogStore(
      { ...runtime, onFatal: (reason) => assert.fail(reason) },
      {
        sequencer: database.wrap(this.#sequencer),
        maintenance: database.wrap(new SimulatedMaintenance(this.#sequencer)),
        erasure: database.wrap(this.#sequencer.erasure),
      },
    );
    const close = async (): Promise<void> => {
      await logs.close();
      await metadata.close();
    };
    return { metadata, logs, secretsKey: SecretsKey.ofCluster('secret', runtime.random), close };
  };

  /** Copies the leader epochs from the metadata to the sequencer. */
  #fence(image: MetadataImage): void {
    for (const { id, partitions } of image.topics.values())
      for (const [partition, { leaderEpoch }] of partitions.entries()) {
        const key = `${id}-${partition}`;
        if (this.#epochs.get(key) === leaderEpoch) continue;
        this.#epochs.set(key, leaderEpoch);
        this.#sequencer.lead(id, partition, leaderEpoch);
      }
  }
}

function newProcess(scheduler: SimulatedScheduler, objects: SimulatedObjectStore) {
  const random = scheduler.random.fork();
  const database = new FaultyConnection({ faults: databaseFaults(), scheduler, random });
  return { clock: scheduler.clock.forProcess(), random, objects: objects.forProcess(), database };
}

/** The recovered state of one partition. */
interface LogSummary {
  readonly digest: PartitionDigest;
  readonly aborted: readonly AbortedTransaction[];
  readonly lastStableOffset: number;
  /** Producer ID, epoch, last sequence and the first offset of any open transaction. */
  readonly producers: readonly string[];
}

export interface StorageSummary {
  readonly logs: Readonly<Record<string, LogSummary>>;
  /** All metadata except broker assignments. */
  readonly metadata: unknown;
}

/** Opens the storage and reads its contents. */
export async function summarizeStorage(open: () => Promise<MigrationEndpoint>): Promise<StorageSummary> {
  const storage = await open();
  try {
    const { image } = storage.metadata;
    const logs: Record<string, LogSummary> = {};
    for (const { name, id, partitions } of image.topics.values())
      for (const index of partitions.keys())
        logs[`${name}-${index}`] = await summarizeLog(storage, {
          topic: name,
          topicId: id,
          partition: index,
        });
    return { logs, metadata: comparableMetadata(image) };
  } finally {
    await storage.close();
  }
}

async function summarizeLog({ logs, metadata }: MigrationEndpoint, id: PartitionId): Promise<LogSummary> {
  const { image } = metadata;
  const config = getTopicConfig(image, defaultConfig(), id.topic);
  const partition = new Partition(id, config, new SimulatedClock());
  const { leaderEpoch } = image.topics.get(id.topic)!.partitions[id.partition]!;
  const log = await logs.open(id, config.log, partition, leaderEpoch);
  partition.attach(log);
  return {
    digest: await computeDigest(log),
    aborted: await log.abortedTransactions(log.startOffset, log.endOffset),
    lastStableOffset: partition.lastStableOffset,
    producers: Array.from(
      partition.producers.entries(),
      ([producerId, { epoch, batches, transactionFirstOffset }]) =>
        [producerId, epoch, batches.at(-1)?.lastSequence, transactionFirstOffset].join(' '),
    ).sort(),
  };
}

function comparableMetadata(image: MetadataImage): unknown {
  const { clusterId, topics, topicConfigs, brokerConfigs, groupConfigs, clientMetricsConfigs } = image;
  const { features, clientQuotas, acls, scramCredentials, delegationTokens, nextProducerId } = image;
  const topicSummaries = Array.from(topics.values(), ({ name, id, internal, partitions }) => {
    return { name, id, internal, epochs: partitions.map(({ leaderEpoch }) => leaderEpoch) };
  });
  const configs = { topicConfigs, brokerConfigs, groupConfigs, clientMetricsConfigs };
  const users = {
    acls,
    scramCredentials,
    delegationTokens,
    logouts: image.logouts,
    startupUsers: image.startupUsers,
    staticOverrides: image.staticOverrides,
  };
  return { clusterId, topicSummaries, ...configs, features, clientQuotas, ...users, nextProducerId };
}
