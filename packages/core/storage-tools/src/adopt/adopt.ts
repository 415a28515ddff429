// `moldau adopt` imports the topics of one or more stopped Kafka nodes (the source) into a data directory
// (the target) and preserves their offsets.
// 1. Lock the source directories, read their metadata and build a plan.
// 2. Lock the data directory. Check for conflicting topics and for free space.
// 3. Write and sync every partition under `<data>/adopting/`.
// 4. Add the partitions to `logs/checkpoint` and move their directories into `logs/`.
// 5. Create all topics, ACLs, SCRAM credentials and quotas in one metadata change. This commits the adoption.
// If the command is interrupted before step 5, the next broker startup removes the staged files and any
// partitions that have no topic.
// Invariants:
// - The source is never modified.
// - After a crash at any point, the target has either all of the topics or none.
// - Existing topics in the target are unchanged.
// - The default retention does not delete what Kafka has kept with a longer one.
import type { Clock, Disk, Random } from '@moldau/runtime';
import {
  type DataDirectory,
  openDataDirectory,
  openLocalMetadataStore,
  recoverIntoSegments,
} from '@moldau/broker/local-storage';
import { type PartitionCheckpoint, partitionDirectoryName, writeCheckpoint } from '@moldau/broker/storage';
import {
  emptyImage,
  findCollidingTopic,
  type MetadataChange,
  type MetadataImage,
  newClusterId,
  newTopicId,
  PRODUCER_ID_BLOCK_SIZE,
} from '@moldau/broker/metadata';
import { GROUP_METADATA_TOPIC, INTERNAL_TOPICS } from '@moldau/broker/config';
import { AdoptError } from './adopt-error.ts';
import { adoptPartition } from './adopt-partition.ts';
import { planSecurity, type SecurityCounts, type SecurityPlan } from './adopt-security.ts';
import {
  planAdoption,
  type AdoptionSelection,
  type AdoptionPlan,
  type PlannedTopic,
} from './adoption-plan.ts';
import { readClusterMetadata, type ClusterMetadata } from './kraft-metadata.ts';
import { CommittedGroups } from './committed-groups.ts';
import { lockKafkaLogDir, readKafkaLogDir, type KafkaLogDir } from './kafka-log-dir.ts';

export interface AdoptOptions extends AdoptionSelection {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  /** Kafka's log directories, without trailing slashes. */
  readonly from: readonly string[];
  /** The target data directory. */
  readonly data: string;
  /** If true, all segments except the active one are hard-linked instead of copied. */
  readonly link: boolean;
  /** If true, everything is read and verified, but nothing is written. */
  readonly dryRun: boolean;
  /** Called frequently with the progress. */
  readonly onProgress?: (progress: AdoptProgress) => void;
}

export interface AdoptProgress {
  /** The partition being read, as `topic-partition`. */
  readonly partition: string;
  readonly bytes: number;
  readonly totalBytes: number;
}

interface AdoptedTopic {
  readonly name: string;
  readonly partitions: number;
  /** The number of offsets in the topic: the sum of (end offset - start offset) over all partitions. */
  readonly offsets: number;
  readonly bytes: number;
}

export interface AdoptReport {
  readonly clusterId: string | undefined;
  readonly topics: readonly AdoptedTopic[];
  /** The number of groups with committed offsets. */
  readonly groups: number;
  readonly security: SecurityCounts;
  /** Warnings for the user, as full sentences. */
  readonly notices: readonly string[];
}

const STAGING = 'adopting';
/** Extra free space needed for the checkpoint, metadata and WAL. */
const SPACE_RESERVE_BYTES = 64 * 1024 * 1024;
const DEFAULT_INDEX_INTERVAL_BYTES = 4096;
/** The default retention, plus a day for which Kafka can have been stopped. */
const MAX_DEFAULT_AGE_MS = 8 * 24 * 60 * 60 * 1000;

/**
 * Imports the selected topics. If the import fails before it creates the topics, the target has none of them.
 *
 * @throws AdoptError, DataDirectoryError, MetadataError, LogError or DiskError
 */
export async function adopt(options: AdoptOptions): Promise<AdoptReport> {
  const { disk, from, data } = options;
  checkPaths(from, data);
  const locks = [];
  try {
    for (const path of from) locks.push(await lockKafkaLogDir(disk, path));
    const dirs: KafkaLogDir[] = [];
    for (const path of from) dirs.push(await readKafkaLogDir(disk, path));
    const plan = planAdoption(dirs, await newestMetadata(disk, dirs), options);
    return options.dryRun
      ? await new Adoption(options, plan, undefined).dryRun()
      : await adoptInto(options, plan);
  } finally {
    for (const lock of locks) await lock.release();
  }
}

function checkPaths(from: readonly string[], data: string): void {
  if (from.length === 0) throw new AdoptError('INVALID_SOURCE', 'No Kafka log directory was given.');
  for (const [i, path] of from.entries()) {
    if (from.indexOf(path) !== i) throw new AdoptError('INVALID_SOURCE', `${path} was given twice.`);
    if (`${data}/`.startsWith(`${path}/`) || `${path}/`.startsWith(`${data}/`)) {
      throw new AdoptError(
        'INVALID_TARGET',
        `The data directory ${data} and the log directory ${path} overlap. Kafka's directory must not ` +
          'be modified, so choose another data directory with --data.',
      );
    }
  }
}

/**
 * Reads the KRaft metadata log in each of `dirs` that has one, and returns the metadata from the log with the
 * highest end offset. Returns undefined if all nodes ran in ZooKeeper mode and there is no such log.
 */
async function newestMetadata(
  disk: Disk,
  dirs: readonly KafkaLogDir[],
): Promise<ClusterMetadata | undefined> {
  let newest: ClusterMetadata | undefined;
  for (const { metadataDirectory } of dirs) {
    if (metadataDirectory === undefined) continue;
    const metadata = await readClusterMetadata(disk, metadataDirectory);
    if (newest === undefined || metadata.endOffset > newest.endOffset) newest = metadata;
  }
  const kraft = dirs.find((dir) => !dir.zooKeeper);
  if (newest === undefined && kraft !== undefined) {
    throw new AdoptError(
      'INVALID_SOURCE',
      'None of the directories contains the KRaft metadata log (__cluster_metadata-0), which lists ' +
        'the topics. Add another --from with the metadata.log.dir (or else all log.dirs) of the node ' +
        `that owns ${kraft.path}.`,
    );
  }
  return newest;
}

async function adoptInto(options: AdoptOptions, plan: AdoptionPlan): Promise<AdoptReport> {
  const notices: string[] = [];
  const migration = { clock: options.clock, onNotice: (notice: string) => void notices.push(notice) };
  const directory = await openDataDirectory(options.disk, options.data, false, migration);
  try {
    const report = await new Adoption(options, plan, directory).run();
    return { ...report, notices: [...notices, ...report.notices] };
  } finally {
    await directory.release();
  }
}

class Adoption {
  readonly #options: AdoptOptions;
  readonly #plan: AdoptionPlan;
  readonly #target: DataDirectory | undefined;
  readonly #notices: string[];
  /** Topic IDs by topic name. A topic that has no ID in Kafka gets a new one. */
  readonly #topicIds = new Map<string, string>();
  readonly #checkpoints: PartitionCheckpoint[] = [];
  readonly #topics: AdoptedTopic[] = [];
  readonly #changes: MetadataChange[] = [];
  #maxProducerId = -1;
  #bytes = 0;
  #totalBytes = 0;

  constructor(options: AdoptOptions, plan: AdoptionPlan, target: DataDirectory | undefined) {
    this.#options = options;
    this.#plan = plan;
    this.#target = target;
    this.#notices = [...plan.notices];
    for (const { name, id } of plan.topics) this.#topicIds.set(name, id ?? newTopicId(options.random));
  }

  /** Reads and verifies everything without writing. */
  async dryRun(): Promise<AdoptReport> {
    const security = planSecurity(this.#plan.security, emptyImage());
    this.#totalBytes = await this.#sourceBytes();
    await this.#importTopics(undefined);
    const groups = new CommittedGroups();
    for (const topic of this.#plan.topics) {
      if (topic.name !== GROUP_METADATA_TOPIC) continue;
      for (const { source } of topic.partitions)
        if (source !== undefined) await groups.read(this.#options.disk, source.directory.path);
    }
    return this.#report(groups.count, security);
  }

  async run(): Promise<AdoptReport> {
    const { disk, data, clock } = this.#options;
    const target = this.#target!;
    const metadata = await openLocalMetadataStore({ disk, directory: target.metadata });
    const staging = `${data}/${STAGING}`;
    try {
      const { image } = metadata;
      this.#checkTopics(image);
      const security = planSecurity(this.#plan.security, image);
      await this.#checkSpace();
      const recovered = await recoverIntoSegments({ disk, clock, directory: target.logs });
      await disk.makeDirectory(staging);
      await this.#importTopics(staging);
      await disk.syncDirectory(staging);
      const groups = new CommittedGroups();
      for (const { id } of this.#checkpoints) {
        if (id.topic === GROUP_METADATA_TOPIC)
          await groups.read(disk, `${staging}/${partitionDirectoryName(id)}`);
      }
      await this.#installPartitions(staging, recovered, image);
      await metadata.propose((currentImage) => ({
        changes: [...this.#metadataChanges(currentImage), ...security.changes],
        response: undefined,
      }));
      await disk.removeTree(staging);
      return this.#report(groups.count, security);
    } catch (error) {
      await disk.removeTree(staging).catch(() => undefined);
      throw error;
    } finally {
      await metadata.close();
    }
  }

  #report(groups: number, security: SecurityPlan): AdoptReport {
    return {
      clusterId: this.#plan.clusterId,
      topics: this.#topics,
      groups,
      security: security.counts,
      notices: [...this.#notices, ...security.notices],
    };
  }

  #checkTopics(image: MetadataImage): void {
    const { data } = this.#options;
    for (const { name } of this.#plan.topics) {
      const id = this.#topicIds.get(name)!;
      const conflicting = image.topics.has(name) ? name : findCollidingTopic(name, image.topics.keys());
      if (conflicting !== undefined) {
        const hint = INTERNAL_TOPICS.has(name)
          ? 'It already stores group offsets. Adopt into an empty directory, or use --without-groups.'
          : 'Adopt into another directory, or select other topics with --topic.';
        throw new AdoptError(
          'INVALID_TARGET',
          `The data directory ${data} already has a topic ${conflicting}. ${hint}`,
        );
      }
      if (image.deletedTopics.has(name))
        throw new AdoptError(
          'INVALID_TARGET',
          `${data} still has a deleted topic ${name}. Run "moldau topics delete ${name} --purge" first.`,
        );
      if (image.topicNamesById.has(id)) {
        throw new AdoptError(
          'INVALID_TARGET',
          `Topic ${name} was already adopted into ${data}, where it is named ${image.topicNamesById.get(id)}.`,
        );
      }
    }
    if (image.clusterId !== '' && image.clusterId !== this.#plan.clusterId) {
      this.#notices.push(
        `The data directory keeps its cluster ID ${image.clusterId}. Kafka's was ` +
          `${this.#plan.clusterId ?? '(none)'}.`,
      );
    }
    if (image.nextProducerId > 0) {
      this.#notices.push(
        "The data directory has already allocated producer IDs, which may overlap with Kafka's. " +
          'Restart the producers of the adopted topics.',
      );
    }
  }

  async #checkSpace(): Promise<void> {
    const { disk, data, link } = this.#options;
    this.#totalBytes = await this.#sourceBytes();
    const needed = (link ? 0 : this.#totalBytes) + SPACE_RESERVE_BYTES;
    const { free } = await disk.space(data);
    if (free < needed) {
      const advice = link ? '' : ', or use --link if both directories are on one file system';
      throw new AdoptError(
        'INVALID_TARGET',
        `${link ? 'The adoption needs' : 'The copies need'} ${needed} bytes, but only ${free} are free ` +
          `in ${data}. Free some space${advice}.`,
      );
    }
  }

  async #sourceBytes(): Promise<number> {
    const { disk } = this.#options;
    let sum = 0;
    for (const { partitions } of this.#plan.topics) {
      for (const { source } of partitions) {
        if (source === undefined) continue;
        for (const { name } of await disk.list(source.directory.path)) {
          if (!name.endsWith('.log')) continue;
          const file = await disk.open(`${source.directory.path}/${name}`, { mode: 'read' });
          sum += await file.size();
          await file.close();
        }
      }
    }
    return sum;
  }

  async #importTopics(staging: string | undefined): Promise<void> {
    for (const topic of this.#plan.topics) await this.#importTopic(topic, staging);
  }

  async #importTopic(topic: PlannedTopic, staging: string | undefined): Promise<void> {
    const { disk, link, allowGaps } = this.#options;
    const { configs, name } = topic;
    const epochs: number[] = [];
    let offsets = 0;
    let bytes = 0;
    let oldestSegmentMs = Infinity;
    for (const { index, source, leaderEpoch } of topic.partitions) {
      epochs.push(leaderEpoch);
      if (source === undefined) continue;
      const { dir, directory } = source;
      const id = { topic: name, topicId: this.#topicIds.get(name)!, partition: index };
      const key = `${name}-${index}`;
      const { checkpoint, maxProducerId, firstSegmentMs, notices } = await adoptPartition(
        {
          id,
          directory: directory.path,
          startOffset: dir.startOffsets.get(key),
          recoveryPoint: dir.recoveryPoints.get(key),
          cleanedTo: dir.cleanedTo.get(key),
          clean: dir.clean,
          mayHaveGaps: allowGaps || (configs.get('cleanup.policy') ?? '').includes('compact'),
          indexIntervalBytes: Number(configs.get('index.interval.bytes') ?? DEFAULT_INDEX_INTERVAL_BYTES),
        },
        {
          disk,
          link,
          directory: staging === undefined ? undefined : `${staging}/${partitionDirectoryName(id)}`,
          progress: (bytesRead) => this.#reportProgress(key, bytesRead),
        },
      );
      this.#notices.push(...notices);
      this.#maxProducerId = Math.max(this.#maxProducerId, maxProducerId);
      if (checkpoint.endOffset > 0) this.#checkpoints.push(checkpoint);
      epochs[index] = Math.max(leaderEpoch, checkpoint.epochs.at(-1)?.epoch ?? -1);
      offsets += checkpoint.endOffset - checkpoint.startOffset;
      bytes += checkpoint.sizeInBytes;
      oldestSegmentMs = Math.min(oldestSegmentMs, firstSegmentMs ?? Infinity);
    }
    this.#topics.push({ name, partitions: topic.partitions.length, offsets, bytes });
    this.#changes.push({
      kind: 'topic-created',
      name,
      id: this.#topicIds.get(name)!,
      internal: INTERNAL_TOPICS.has(name),
      // Leader 0 is a placeholder, because broker startup assigns the leaders. Bump the epoch, because
      // leadership moves from Kafka to Moldau.
      partitions: epochs.map((epoch) => ({ leader: 0, leaderEpoch: epoch + 1, replicas: [0], isr: [0] })),
      configs: { ...Object.fromEntries(configs), ...this.#keepOldRecords(topic, oldestSegmentMs) },
    });
  }

  /** The log directories lack Kafka's `server.properties`, but an old segment shows a longer retention. */
  #keepOldRecords({ name, configs }: PlannedTopic, oldestSegmentMs: number): Record<string, string> {
    const deletes =
      !INTERNAL_TOPICS.has(name) && (configs.get('cleanup.policy') ?? 'delete').includes('delete');
    const isOld = this.#options.clock.now() - oldestSegmentMs > MAX_DEFAULT_AGE_MS;
    if (!deletes || !isOld || configs.has('retention.ms')) return {};
    this.#notices.push(
      `${name} gets retention.ms=-1, because the default of 7 days would delete records that Kafka has kept. ` +
        `Set its retention with "moldau topics alter ${name} -c retention.ms=DURATION".`,
    );
    return { 'retention.ms': '-1' };
  }

  #reportProgress(partition: string, bytesRead: number): void {
    this.#bytes += bytesRead;
    this.#options.onProgress?.({ partition, bytes: this.#bytes, totalBytes: this.#totalBytes });
  }

  /** Adds the staged partitions to the checkpoint file and moves their directories into `logs/`. */
  async #installPartitions(
    staging: string,
    recovered: Awaited<ReturnType<typeof recoverIntoSegments>>,
    image: MetadataImage,
  ): Promise<void> {
    const { disk } = this.#options;
    const { logs } = this.#target!;
    // Partitions without a topic are leftovers of an interrupted adoption or topic deletion.
    const kept = [...recovered.partitions.values()].filter(
      ({ id }) =>
        image.topicNamesById.get(id.topicId) === id.topic ||
        image.deletedTopics.get(id.topic)?.some((deleted) => deleted.id === id.topicId),
    );
    const names = new Set(kept.map(({ id }) => partitionDirectoryName(id)));
    for (const { id } of recovered.partitions.values()) {
      const name = partitionDirectoryName(id);
      if (!names.has(name)) await disk.removeTree(`${logs}/${name}`);
    }
    await disk.makeDirectory(logs);
    await writeCheckpoint(disk, logs, {
      walSequence: recovered.nextSequence,
      walEpoch: recovered.nextEpoch,
      partitions: [...kept, ...this.#checkpoints],
      removed: [],
    });
    for (const { id } of this.#checkpoints) {
      const name = partitionDirectoryName(id);
      await disk.removeTree(`${logs}/${name}`);
      if (await disk.exists(`${staging}/${name}`)) await disk.rename(`${staging}/${name}`, `${logs}/${name}`);
    }
    await disk.syncDirectory(logs);
    await disk.syncDirectory(this.#options.data);
  }

  #metadataChanges(image: MetadataImage): MetadataChange[] {
    const changes: MetadataChange[] = [];
    if (image.clusterId === '') {
      const clusterId = this.#plan.clusterId ?? newClusterId(this.#options.random);
      changes.push({ kind: 'cluster-created', clusterId });
    }
    const firstUnusedId = Math.max(this.#plan.nextProducerId, this.#maxProducerId + 1);
    const next = Math.ceil(firstUnusedId / PRODUCER_ID_BLOCK_SIZE) * PRODUCER_ID_BLOCK_SIZE;
    if (next > image.nextProducerId) changes.push({ kind: 'producer-ids-allocated', next });
    return [...changes, ...this.#changes];
  }
}
