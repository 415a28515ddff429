// Inspects one log directory (a `log.dirs` entry) of a stopped Kafka node. Reads only file names and small
// files, and never writes.
//
//   meta.properties            node ID and cluster ID; version 0 means ZooKeeper mode
//   .kafka_cleanshutdown       present after a clean shutdown
//   .lock                      held while Kafka runs
//   *-checkpoint               offsets of all partitions
//   <topic>-<partition>/       a partition; -delete, -future and -stray directories are skipped
//   __cluster_metadata-0/      the KRaft metadata log
//
// A checkpoint file is used only if all of it is valid. There are two formats:
//
//   log-start-offset-checkpoint, recovery-point-offset-checkpoint     leader-epoch-checkpoint
//     0                      version                                    0         version
//     2                      number of entries                          1         number of entries
//     orders 0 1500          topic, partition, offset                   3 1500    epoch, start offset
//     orders 1 0
import {
  decodePartitionMetadata,
  type EpochEntry,
  METADATA_FILE,
  parseDirectoryName,
} from '@moldau/broker/storage';
import { parseProperties } from '@moldau/primitives/config';
import { type Disk, DiskError, type DiskLock, readFileIfExists } from '@moldau/runtime';
import { AdoptError } from './adopt-error.ts';

const METADATA_TOPIC = '__cluster_metadata';
const SKIPPED_DIRECTORY_SUFFIX = /\.[0-9a-f]{32}-(delete|future|stray)$/;
const CLEAN_SHUTDOWN_FILES = ['.kafka_cleanshutdown'];

export interface KafkaPartitionDirectory {
  readonly path: string;
  readonly topic: string;
  readonly partition: number;
  /** The topic ID from `partition.metadata`. Undefined before Kafka 2.8. */
  readonly topicId: string | undefined;
}

export interface KafkaLogDir {
  readonly path: string;
  /** The ID of the Kafka node, or -1 if unknown. */
  readonly nodeId: number;
  readonly clusterId: string | undefined;
  /** True if the node ran in ZooKeeper mode. */
  readonly zooKeeper: boolean;
  /** True if the node shut down cleanly. */
  readonly clean: boolean;
  readonly partitions: readonly KafkaPartitionDirectory[];
  readonly metadataDirectory: string | undefined;
  /** The log start offset of each partition, keyed by `topic-partition`. */
  readonly startOffsets: ReadonlyMap<string, number>;
  /**
   * The offset up to which each log was durable, keyed by `topic-partition`. After a clean shutdown, this is
   * the log end offset.
   */
  readonly recoveryPoints: ReadonlyMap<string, number>;
  /** The offset up to which each log was compacted, keyed by `topic-partition`. */
  readonly cleanedTo: ReadonlyMap<string, number>;
  readonly notices: readonly string[];
}

/** @throws DiskError, or AdoptError `INVALID_SOURCE` or `CORRUPT_SOURCE` */
export async function readKafkaLogDir(disk: Disk, path: string): Promise<KafkaLogDir> {
  if (!(await disk.exists(path))) throw new AdoptError('INVALID_SOURCE', `${path}: no such directory.`);
  const entries = await disk.list(path);
  const names = new Set(entries.map((entry) => entry.name));
  const meta = await readMetaProperties(disk, path, names);
  const notices: string[] = [];
  const partitions: KafkaPartitionDirectory[] = [];
  for (const { name, kind } of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    if (kind !== 'directory') continue;
    const state = SKIPPED_DIRECTORY_SUFFIX.exec(name)?.[1];
    if (state !== undefined) {
      notices.push(`${path}/${name} is skipped: ${SKIP_REASONS[state]}.`);
      continue;
    }
    const parsed = parseDirectoryName(name);
    if (parsed === undefined) continue;
    const directory = `${path}/${name}`;
    partitions.push({ ...parsed, path: directory, topicId: await readTopicId(disk, directory) });
  }
  const readOffsets = async (name: string): Promise<ReadonlyMap<string, number>> => {
    const content = await readFileIfExists(disk, `${path}/${name}`);
    // Kafka creates the file empty and fills it later.
    if (content === undefined || content.length === 0) return new Map();
    const parsed = parseOffsetsFile(content);
    if (parsed === undefined)
      throw new AdoptError(
        'CORRUPT_SOURCE',
        `${path}/${name} is not a valid offset checkpoint. Start Kafka once and shut it down cleanly ` +
          'to rewrite the file.',
      );
    return parsed;
  };
  return {
    path,
    ...meta,
    clean: CLEAN_SHUTDOWN_FILES.some((name) => names.has(name)),
    partitions: partitions.filter((partition) => partition.topic !== METADATA_TOPIC),
    metadataDirectory: partitions.find((partition) => partition.topic === METADATA_TOPIC)?.path,
    startOffsets: await readOffsets('log-start-offset-checkpoint'),
    recoveryPoints: await readOffsets('recovery-point-offset-checkpoint'),
    cleanedTo: await readOffsets('cleaner-offset-checkpoint'),
    notices,
  };
}

const SKIP_REASONS: Readonly<Record<string, string>> = {
  delete: 'its topic was deleted',
  future: 'it is an incomplete move to this directory, and the partition is still in its original directory',
  stray: 'Kafka found that it belongs to no topic of the node',
};

/**
 * Takes a shared lock on the directory's `.lock` file, which keeps Kafka from starting. Never writes to the
 * directory, so it takes no lock if that file does not exist.
 * @throws DiskError, or AdoptError `SOURCE_LOCKED` if Kafka is running
 */
export async function lockKafkaLogDir(disk: Disk, path: string): Promise<DiskLock> {
  const lockPath = `${path}/.lock`;
  // Without a lock file there is nothing to lock. Kafka deletes the file at a clean shutdown.
  if (!(await disk.exists(lockPath))) return { release: () => Promise.resolve() };
  try {
    return await disk.lockShared(lockPath);
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'LOCKED') throw error;
    throw new AdoptError(
      'SOURCE_LOCKED',
      `${path} is locked (${lockPath}), so Kafka is running. Stop it first (kafka-server-stop.sh).`,
      { cause: error },
    );
  }
}

/** Returns the entries, each split into fields, or undefined if the file is malformed. */
function parseEntries(content: Uint8Array, fieldCount: number): string[][] | undefined {
  const [version, count, ...lines] = Buffer.from(content).toString('utf8').trimEnd().split(/\r?\n/);
  if (version !== '0' || count !== String(lines.length)) return undefined;
  const split = lines.map((line) => line.split(' '));
  return split.every((line) => line.length === fieldCount) ? split : undefined;
}

function parseNonNegativeInteger(text: string | undefined): number | undefined {
  const value = /^\d+$/.test(text ?? '') ? Number(text) : undefined;
  return Number.isSafeInteger(value) ? value : undefined;
}

/** Returns the offsets keyed by `topic-partition`. */
export function parseOffsetsFile(content: Uint8Array): Map<string, number> | undefined {
  const offsets = new Map<string, number>();
  for (const [topic, partition, text] of parseEntries(content, 3) ?? [['']]) {
    const offset = parseNonNegativeInteger(text);
    if (offset === undefined || parseNonNegativeInteger(partition) === undefined) return undefined;
    offsets.set(`${topic}-${partition}`, offset);
  }
  return offsets;
}

export function parseEpochsFile(content: Uint8Array): EpochEntry[] | undefined {
  const entries: EpochEntry[] = [];
  const lines = parseEntries(content, 2);
  if (lines === undefined) return undefined;
  for (const line of lines) {
    const epoch = parseNonNegativeInteger(line[0]);
    const startOffset = parseNonNegativeInteger(line[1]);
    const last = entries.at(-1);
    if (epoch === undefined || startOffset === undefined) return undefined;
    if (last !== undefined && (epoch <= last.epoch || startOffset < last.startOffset)) return undefined;
    entries.push({ epoch, startOffset });
  }
  return entries;
}

async function readMetaProperties(
  disk: Disk,
  path: string,
  names: ReadonlySet<string>,
): Promise<Pick<KafkaLogDir, 'nodeId' | 'clusterId' | 'zooKeeper'>> {
  const content = names.has('meta.properties')
    ? await readFileIfExists(disk, `${path}/meta.properties`)
    : undefined;
  if (content === undefined) {
    const reason = names.has('moldau.json')
      ? 'it is a Moldau data directory'
      : "it has no meta.properties. Use a directory from the node's log.dirs";
    throw new AdoptError('INVALID_SOURCE', `${path} is not the log directory of a Kafka node: ${reason}.`);
  }
  const { entries } = parseProperties(Buffer.from(content).toString('utf8'));
  const values = new Map(entries.map(({ key, value }) => [key, value]));
  const version = values.get('version');
  if (version !== '0' && version !== '1') {
    throw new AdoptError(
      'UNSUPPORTED',
      `${path}/meta.properties has version ${version ?? '(none)'}. Only versions 0 (ZooKeeper) and 1 ` +
        '(KRaft) are supported.',
    );
  }
  const id = values.get('node.id') ?? values.get('broker.id') ?? '';
  return {
    nodeId: /^\d+$/.test(id) ? Number(id) : -1,
    clusterId: values.get('cluster.id'),
    zooKeeper: version === '0',
  };
}

async function readTopicId(disk: Disk, directory: string): Promise<string | undefined> {
  const path = `${directory}/${METADATA_FILE}`;
  const content = await readFileIfExists(disk, path);
  if (content === undefined) return undefined;
  const id = decodePartitionMetadata(content);
  if (id === undefined)
    throw new AdoptError(
      'CORRUPT_SOURCE',
      `${path} is invalid: expected "version: 0" and "topic_id: ...". Restore it from a backup or ` +
        'from another partition of the topic.',
    );
  return id;
}
