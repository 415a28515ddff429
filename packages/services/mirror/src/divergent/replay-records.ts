// Writes the saved records of failbacks to the primary, for "moldau standby replay".
//
// The primary can already have a record: its producer has retried it, or an earlier replay was interrupted.
// The replay therefore reads what the partition has received since the failover, and stores no progress.
//
// Invariants:
// - A record keeps its partition, its timestamp and its order among the saved records.
// - In a compacted topic, a saved record does not replace one that the primary had when the replay read it.
import { createHash } from 'node:crypto';
import { connect, KafkaError } from '@moldau/client';
import type { CallOptions } from '@moldau/client/admin';
import { LineError, parseJsonLine, type RecordBytes } from '@moldau/client/record-lines';
import { InternalLimit, partitionKey } from '@moldau/primitives';
import { type LineFiles, MirrorError } from '@moldau/protocol/mirror';
import { isCopyOf } from '@moldau/protocol/records/dead-letter';
import { findLostPositions, type LostPosition } from '@moldau/protocol/records/replay';
import { describeError, finding, type Finding, invalidRequest, isBlocked } from '../finding.ts';
import type { Site } from '../site/site.ts';
import { readCommitted } from './read-committed.ts';
import { type OpenRegistry, restoreSchemas } from './restore-schemas.ts';
import { SUFFIXES } from './save-records.ts';

/** The length of the lines that are compared with the primary at once. */
const PART_LENGTH = new InternalLimit('mirror.replay-part-length', 16 * 1024 * 1024, [1000]);
/** The topic's own limit applies. */
const MAX_RECORD_BYTES = 64 * 1024 * 1024;

type Content = Omit<RecordBytes, 'offset'>;

interface SavedRecord {
  readonly content: Content;
  readonly lost: LostPosition;
}

interface Replay {
  readonly files: LineFiles;
  readonly primary: Site;
  readonly schemasTopic: string;
  readonly openRegistry: OpenRegistry | undefined;
  readonly dryRun: boolean;
  readonly call: CallOptions;
}

/** A partition that fails has a blocking finding, and does not stop the others. @throws MirrorError */
export async function replayRecords(replay: Replay): Promise<Finding[]> {
  const { files, dryRun } = replay;
  const findings: Finding[] = [];
  for (const name of await files.list()) {
    const note =
      `${files.directory}/${name} is not replayed. It has transactions, dead letters and the records of ` +
      "Moldau's services, and the partitions whose offsets at the failover the primary had already deleted.";
    if (name.endsWith(SUFFIXES.other)) findings.push(finding('note', note));
    if (!name.endsWith(SUFFIXES.pending)) continue;
    const ofFile = await replayFile(replay, name);
    findings.push(...ofFile);
    if (!dryRun && !isBlocked(ofFile))
      await files.rename(name, name.replace(SUFFIXES.pending, SUFFIXES.replayed));
  }
  return findings;
}

async function replayFile(replay: Replay, name: string): Promise<Finding[]> {
  const { files, primary, dryRun, call } = replay;
  await using kafka = connect(primary.options);
  const producer = kafka.producer({ maxRequestSize: MAX_RECORD_BYTES, bufferMemory: 2 * MAX_RECORD_BYTES });
  const restored: Finding[] = [];
  const failures = new Map<string, Finding>();
  const counts = new Map<string, { saved: number; sent: number }>();
  for await (const part of readParts(files, name)) {
    const at = part[0]!.content;
    if (at.topic === replay.schemasTopic) {
      const records = part.map(({ content }) => content);
      if (!dryRun) await restoreSchemas(records, primary.options, replay.openRegistry);
      restored.push(finding('replayed', `Lost schemas: ${part.length}.`, { topic: at.topic }));
      continue;
    }
    if (failures.has(partitionKey(at))) continue;
    try {
      const missing = await selectMissing(replay, part);
      const sending = dryRun
        ? []
        : missing.map(({ content: { topic, ...record } }) => producer.send(topic, record));
      // A repetition must find every record that this attempt has written.
      await Promise.allSettled(sending);
      await Promise.all(sending);
      const { saved, sent } = counts.get(at.topic) ?? { saved: 0, sent: 0 };
      counts.set(at.topic, { saved: saved + part.length, sent: sent + missing.length });
    } catch (error) {
      if (call.signal?.aborted || !(error instanceof KafkaError || error instanceof MirrorError)) throw error;
      failures.set(partitionKey(at), finding('replay-failed', describeError(error), at));
    }
  }
  const replayed = Array.from(counts, ([topic, { saved, sent }]) => {
    const rest = sent < saved ? ' The primary has the others, or newer records of their keys.' : '';
    return finding(
      'replayed',
      `${dryRun ? 'Would write' : 'Wrote'} ${sent} of ${saved} saved records.${rest}`,
      { topic },
    );
  });
  return [...failures.values(), ...restored, ...replayed];
}

/** Yields consecutive records of one partition. */
async function* readParts(files: LineFiles, name: string): AsyncGenerator<SavedRecord[]> {
  let part: SavedRecord[] = [];
  let length = 0;
  let lineNumber = 0;
  for await (const line of files.read(name)) {
    lineNumber++;
    const saved = parseSaved(line);
    if (saved === undefined)
      throw invalidRequest(
        `Line ${lineNumber} of ${files.directory}/${name} is not a saved record. Remove it.`,
      );
    const isSamePartition = partitionKey((part[0] ?? saved).content) === partitionKey(saved.content);
    if (!isSamePartition || length >= PART_LENGTH.value) {
      yield part;
      part = [];
      length = 0;
    }
    part.push(saved);
    length += line.length;
  }
  if (part.length > 0) yield part;
}

function parseSaved(line: string): SavedRecord | undefined {
  try {
    const { topic, partition, timestamp = -1, ...bytes } = parseJsonLine(line);
    if (topic === undefined || partition === undefined) return undefined;
    const lost = findLostPositions({ topic, partition }, bytes.headers).at(-1);
    return lost && { content: { topic, partition, timestamp, ...bytes }, lost };
  } catch (error) {
    if (error instanceof LineError) return undefined;
    throw error;
  }
}

async function selectMissing(
  { primary, call }: Replay,
  part: readonly SavedRecord[],
): Promise<SavedRecord[]> {
  const {
    content: { topic, partition },
    lost: { branchOffset: from, lastLeaderEpoch },
  } = part[0]!;
  const missing = new Map(part.map((saved) => [saved.lost.offset, saved]));
  const byContent = Map.groupBy(part, ({ content }) => hashContent(content));
  const timestamps = new Set(part.map(({ content }) => content.timestamp));
  /** For each key, the saved records before this offset are older than the primary's record. */
  const replacedBefore = new Map(part.map(({ content }) => [toKeyText(content), 0]));
  for await (const { records } of readCommitted(primary, { topic, partition, from }, call))
    for (const record of records) {
      let lost = findLostPositions({ topic, partition }, record.headers).findLast(
        (each) => each.branchOffset === from && each.lastLeaderEpoch === lastLeaderEpoch,
      );
      // Any producer can set the header, and must not suppress the record of another with it.
      const named = lost && missing.get(lost.offset);
      if (named !== undefined && !isCopyOf(record, named.content)) lost = undefined;
      if (timestamps.has(record.timestamp)) lost ??= byContent.get(hashContent(record))?.pop()?.lost;
      if (lost !== undefined) missing.delete(lost.offset);
      const key = toKeyText(record);
      const known = replacedBefore.get(key);
      if (known !== undefined) replacedBefore.set(key, Math.max(known, lost?.offset ?? Infinity));
    }
  const configs = await primary.admin.configs.describe({ type: 'topic', name: topic }, call);
  const isCompacted = configs.get('cleanup.policy')?.value?.includes('compact') === true;
  return [...missing.values()].filter(
    ({ content, lost }) => !isCompacted || lost.offset >= replacedBefore.get(toKeyText(content))!,
  );
}

const toKeyText = ({ key }: Content): string => Buffer.from(key ?? []).toString('latin1');

function hashContent({ timestamp, key, value }: Content): string {
  const hash = createHash('sha256').update(`${timestamp} ${key?.length} ${value?.length} `);
  return hash
    .update(key ?? '')
    .update(value ?? '')
    .digest('base64');
}
