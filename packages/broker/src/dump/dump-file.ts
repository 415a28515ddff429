// `moldau dump-log`: prints one file of a Kafka or Moldau log. The file name determines the format.
//
//   <offset>.log, <offset>-<epoch>.checkpoint     batches          <n>.wal        Moldau's WAL
//   <offset>.index, .timeindex, .txnindex         indexes          <n>.metadata   Moldau's metadata log
//   <offset>.snapshot                             producer state   checkpoint     Moldau's log checkpoint
//   leader-epoch-checkpoint, *-offset-checkpoint, partition.metadata
//
// The suffixes `.deleted`, `.cleaned` and `.swap` are ignored.
//
// Invariants:
// - Any file content is handled without throwing.
// - Memory use is limited to one batch, one frame header or one small file.
import type { Disk } from '@moldau/runtime';
import { dumpIndex } from './dump-indexes.ts';
import { dumpMetadata } from './dump-metadata.ts';
import type { DumpSink } from './dump-row.ts';
import { dumpSegment } from './dump-segment.ts';
import {
  dumpCheckpoint,
  dumpEpochs,
  dumpOffsets,
  dumpPartitionMetadata,
  dumpSnapshot,
} from './dump-small-files.ts';
import { dumpWal } from './dump-wal.ts';
import { decoderForTopic, type RecordDecoder } from './record-decoders.ts';

export interface DumpOptions {
  readonly disk: Disk;
  /** Also print the records of each batch. */
  readonly records: boolean;
  /** How to decode records. By default, this is chosen by the topic in the directory name. */
  readonly decoder: RecordDecoder | undefined;
  readonly sink: DumpSink;
}

/**
 * Returns the number of corruptions found, each reported as a row. Returns undefined if the file name is not
 * recognized.
 * @throws DiskError
 */
export async function dumpFile(path: string, options: DumpOptions): Promise<number | undefined> {
  const { disk, sink, records } = options;
  const slash = path.lastIndexOf('/');
  const directory = path.slice(0, Math.max(0, slash)).split('/').at(-1) ?? '';
  const name = path.slice(slash + 1);
  const bare = name.replace(/(\.\d+)?\.(deleted|cleaned|swap)$/, '');
  const topic = /^(.+)-\d+(\.|$)/.exec(directory)?.[1] ?? '';
  const decoder = options.decoder ?? decoderForTopic(topic);
  const numbered = /^(\d{20})\.(log|index|timeindex|txnindex|snapshot|metadata)$/.exec(bare);
  await sink({ row: 'file', path });
  const kind = numbered?.[2];
  if (kind === 'log') return dumpSegment(disk, path, { records, decoder }, sink);
  if (kind === 'index' || kind === 'timeindex' || kind === 'txnindex')
    return dumpIndex(disk, path, kind, Number(numbered?.[1]), sink);
  if (kind === 'snapshot') return dumpSnapshot(disk, path, sink);
  if (kind === 'metadata') return dumpMetadata(disk, path, sink);
  if (/^(\d{20}-\d{10}|bootstrap)\.checkpoint$/.test(bare)) {
    return dumpSegment(disk, path, { records, decoder: options.decoder ?? 'metadata' }, sink);
  }
  if (/^\d+\.wal$/.test(bare)) return dumpWal(disk, path, { records }, sink);
  if (bare === 'leader-epoch-checkpoint') return dumpEpochs(disk, path, sink);
  if (bare.endsWith('-offset-checkpoint')) return dumpOffsets(disk, path, sink);
  if (bare === 'partition.metadata') return dumpPartitionMetadata(disk, path, sink);
  if (bare === 'checkpoint') return dumpCheckpoint(disk, path, sink);
  return undefined;
}
