// Builds a Kafka log directory on a simulated disk, as Kafka leaves it after a clean shutdown.
import { uuidFromString } from '@moldau/protocol';
import { newConfigRecord } from '@moldau/protocol/messages/metadata/config-record';
import { newPartitionRecord } from '@moldau/protocol/messages/metadata/partition-record';
import { newProducerIdsRecord } from '@moldau/protocol/messages/metadata/producer-ids-record';
import { newTopicRecord } from '@moldau/protocol/messages/metadata/topic-record';
import { writeMetadataRecord } from '@moldau/protocol/records/metadata';
import { buildBatch, type BatchOptions } from '@moldau/protocol/records';
import type { Disk } from '@moldau/runtime';

import { offsetName } from '@moldau/broker/storage';

export const KAFKA_LOG_DIR = '/kafka/data';
export const CLUSTER_ID = 'abcdefghijklmnopqrstug';

export interface KafkaTopicOptions {
  readonly partitions?: number;
  readonly configs?: Readonly<Record<string, string>>;
  readonly replicas?: readonly number[];
}

/**
 * Builds a batch of `count` records with keys `k<offset>`, values `v<offset>` and timestamps 1000 + offset.
 */
export function batchAt(baseOffset: number, count: number, options: Partial<BatchOptions> = {}): Uint8Array {
  const records = Array.from({ length: count }, (_, i) => ({
    timestamp: 1000 + baseOffset + i,
    key: Buffer.from(`k${baseOffset + i}`),
    value: Buffer.from(`v${baseOffset + i}`),
  }));
  return buildBatch({ baseOffset, leaderEpoch: 0, records, ...options });
}

export function testTopicId(name: string): string {
  return Buffer.from(name.padEnd(16, '.').slice(0, 16)).toString('base64url');
}

export class KafkaLogDirBuilder {
  readonly #disk: Disk;
  readonly path: string;
  readonly #nodeId: number;
  readonly #files = new Map<string, Uint8Array>();
  readonly #metadata: Uint8Array[] = [];
  readonly #endOffsets = new Map<string, number>();
  readonly startOffsets = new Map<string, number>();
  readonly cleanedTo = new Map<string, number>();
  /** Overrides the recovery points that are derived from the segments. */
  readonly recoveryPoints = new Map<string, number>();

  constructor(disk: Disk, path: string = KAFKA_LOG_DIR, nodeId = 1) {
    this.#disk = disk;
    this.path = path;
    this.#nodeId = nodeId;
    this.file('meta.properties', `#\nnode.id=${nodeId}\nversion=1\ncluster.id=${CLUSTER_ID}\n`);
  }

  file(name: string, content: string | Uint8Array): void {
    this.#files.set(name, typeof content === 'string' ? Buffer.from(content) : content);
  }

  /** Appends a record to the KRaft metadata log. */
  record(value: Uint8Array): void {
    this.#metadata.push(value);
  }

  /**
   * Adds a topic to the metadata log and creates empty partition directories: all of them, or those in
   * `localPartitions`.
   */
  topic(name: string, options: KafkaTopicOptions = {}, localPartitions?: readonly number[]): void {
    const topicId = uuidFromString(testTopicId(name));
    const replicas = [...(options.replicas ?? [this.#nodeId])];
    this.record(writeMetadataRecord('TopicRecord', newTopicRecord({ name, topicId })));
    for (let partitionId = 0; partitionId < (options.partitions ?? 1); partitionId++) {
      const leader = replicas[0] ?? -1;
      const partition = { partitionId, topicId, replicas, isr: replicas, leader, leaderEpoch: 4 };
      this.record(writeMetadataRecord('PartitionRecord', newPartitionRecord(partition)));
      if (localPartitions?.includes(partitionId) ?? true)
        this.partitionDirectory(`${name}-${partitionId}`, testTopicId(name));
    }
    for (const [key, value] of Object.entries(options.configs ?? {})) {
      this.record(
        writeMetadataRecord(
          'ConfigRecord',
          newConfigRecord({ resourceType: 2, resourceName: name, name: key, value }),
        ),
      );
    }
  }

  partitionDirectory(name: string, topicId: string): void {
    this.file(`${name}/partition.metadata`, `version: 0\ntopic_id: ${topicId}`);
    this.file(`${name}/leader-epoch-checkpoint`, '0\n0\n');
  }

  /** Adds a .log file. Its index files contain garbage, so that nothing can rely on them. */
  segment(partition: string, baseOffset: number, batches: readonly Uint8Array[], endOffset?: number): void {
    const stem = `${partition}/${offsetName(baseOffset)}`;
    this.file(`${stem}.log`, Buffer.concat(batches));
    this.file(`${stem}.index`, Buffer.alloc(16, 0xee));
    this.file(`${stem}.timeindex`, Buffer.alloc(24, 0xee));
    if (endOffset !== undefined) this.#endOffsets.set(partition, endOffset);
  }

  nextProducerId(nextProducerId: number): void {
    this.record(writeMetadataRecord('ProducerIdsRecord', newProducerIdsRecord({ nextProducerId })));
  }

  /**
   * Writes and syncs all files.
   *
   * @param clean whether to write the clean shutdown marker
   */
  async write(clean = true): Promise<void> {
    if (clean) this.file('.kafka_cleanshutdown', '{"version":0}');
    this.file('log-start-offset-checkpoint', offsetsFile(this.startOffsets));
    this.file(
      'recovery-point-offset-checkpoint',
      offsetsFile(new Map([...this.#endOffsets, ...this.recoveryPoints])),
    );
    if (this.cleanedTo.size > 0) this.file('cleaner-offset-checkpoint', offsetsFile(this.cleanedTo));
    if (this.#metadata.length > 0) {
      this.file(
        `__cluster_metadata-0/${offsetName(0)}.log`,
        buildBatch({ leaderEpoch: 1, records: this.#metadata.map((value) => ({ timestamp: 1, value })) }),
      );
    }
    const directories = new Set<string>();
    for (const [name, content] of this.#files) {
      const path = `${this.path}/${name}`;
      const directory = path.slice(0, path.lastIndexOf('/'));
      await this.#disk.makeDirectory(directory);
      directories.add(directory);
      const file = await this.#disk.open(path, { mode: 'create' });
      await file.truncate(0);
      if (content.length > 0) await file.write([content], 0);
      await file.sync();
      await file.close();
    }
    const parts = this.path.split('/');
    for (let i = 1; i <= parts.length; i++) directories.add(parts.slice(0, i).join('/') || '/');
    for (const directory of directories) await this.#disk.syncDirectory(directory);
  }
}

function offsetsFile(offsets: ReadonlyMap<string, number>): string {
  const lines = [...offsets].map(([partition, offset]) => {
    const dash = partition.lastIndexOf('-');
    return `${partition.slice(0, dash)} ${partition.slice(dash + 1)} ${offset}\n`;
  });
  return `0\n${lines.length}\n${lines.join('')}`;
}

/** Returns the hex content of every file under `path`, for comparing directory states. */
export async function snapshotDirectory(disk: Disk, path: string): Promise<Map<string, string>> {
  const found = new Map<string, string>();
  for (const { name, kind } of await disk.list(path)) {
    const child = `${path}/${name}`;
    if (kind === 'directory') {
      for (const [key, value] of await snapshotDirectory(disk, child)) found.set(key, value);
      found.set(`${child}/`, '');
    } else {
      const file = await disk.open(child, { mode: 'read' });
      const bytes = new Uint8Array(await file.size());
      await file.read(bytes, 0);
      await file.close();
      found.set(child, Buffer.from(bytes).toString('hex'));
    }
  }
  return found;
}
