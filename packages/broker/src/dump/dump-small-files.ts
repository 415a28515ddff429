// Dumps producer snapshots, leader epoch and offset checkpoints, `partition.metadata` and Moldau's log
// checkpoint.
import type { Disk } from '@moldau/runtime';
import { readFileIfExists } from '@moldau/runtime/small-files.ts';
import { parseEpochsFile, parseOffsetsFile } from '../adopt/kafka-text-files.ts';
import { readCheckpoint } from '../log/local/checkpoint-file.ts';
import { decodePartitionMetadata } from '../log/local/partition/partition-files.ts';
import { LogError } from '../log/partition-log.ts';
import { decodeProducerSnapshot } from '../partition/producer-snapshot.ts';
import type { DumpSink, DumpValue } from './dump-row.ts';

/** Dumps one kind of file and returns the number of corruptions found. */
export type SmallFileDump = (disk: Disk, path: string, sink: DumpSink) => Promise<number>;

async function reportCorruptFile(sink: DumpSink, problem: string, advice: string): Promise<number> {
  await sink({ row: 'corruption', position: 0, problem, advice });
  return 1;
}

export const dumpSnapshot: SmallFileDump = async (disk, path, sink) => {
  const producers = decodeProducerSnapshot((await readFileIfExists(disk, path)) ?? new Uint8Array(0));
  if (producers === undefined) {
    return reportCorruptFile(
      sink,
      'not a version 1 producer snapshot, or the checksum does not match',
      'The broker rebuilds it from the log. Stop the broker, move this file away and restart.',
    );
  }
  for (const [producerId, { epoch, batches, ...entry }] of producers) {
    await sink({
      row: 'producer',
      producerId,
      epoch,
      lastSequence: batches.at(-1)?.lastSequence ?? -1,
      lastOffset: batches.at(-1)?.lastOffset ?? -1,
      ...entry,
      batches: batches.map((batch) => ({ ...batch })),
    });
  }
  return 0;
};

export const dumpEpochs: SmallFileDump = async (disk, path, sink) => {
  const epochs = parseEpochsFile((await readFileIfExists(disk, path)) ?? new Uint8Array(0));
  if (epochs === undefined)
    return reportCorruptFile(
      sink,
      'not a valid list of increasing epochs and offsets',
      'Moldau writes this file but never reads it. Kafka needs it, so restart the broker to rewrite it.',
    );
  for (const entry of epochs) await sink({ row: 'epoch', ...entry });
  return 0;
};

/** Dumps `log-start-offset-checkpoint` and similar files. */
export const dumpOffsets: SmallFileDump = async (disk, path, sink) => {
  const content = (await readFileIfExists(disk, path)) ?? new Uint8Array(0);
  // Kafka creates the file empty and fills it later.
  if (content.length === 0) return 0;
  const offsets = parseOffsetsFile(content);
  if (offsets === undefined)
    return reportCorruptFile(
      sink,
      'not a valid list of topics, partitions and offsets',
      'Moldau writes this file but never reads it. Kafka needs it, so restart the broker to rewrite it.',
    );
  for (const [partition, offset] of offsets) await sink({ row: 'offset', partition, offset });
  return 0;
};

export const dumpPartitionMetadata: SmallFileDump = async (disk, path, sink) => {
  const topicId = decodePartitionMetadata((await readFileIfExists(disk, path)) ?? new Uint8Array(0));
  if (topicId === undefined)
    return reportCorruptFile(
      sink,
      'expected "version: 0" and "topic_id: ..."',
      'Restore it from a backup or from another partition of the topic.',
    );
  await sink({ row: 'partition', topicId });
  return 0;
};

export const dumpCheckpoint: SmallFileDump = async (disk, path, sink) => {
  const slash = path.lastIndexOf('/');
  try {
    const checkpoint = await readCheckpoint(disk, slash < 0 ? '.' : path.slice(0, slash));
    if (checkpoint === undefined) return 0;
    const { partitions, ...rest } = checkpoint;
    await sink({ row: 'checkpoint', ...(rest as unknown as Record<string, DumpValue>) });
    for (const partition of partitions)
      await sink({ row: 'partition', ...(partition as unknown as Record<string, DumpValue>) });
    return 0;
  } catch (error) {
    if (!(error instanceof LogError || error instanceof SyntaxError)) throw error;
    return reportCorruptFile(sink, error.message, 'Restore the file from a backup of the data directory.');
  }
};
