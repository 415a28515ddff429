// What a sink's destination has received from one partition, and where the sink continues in a changed log.
//
// An offset is not enough, because a restore or a recreated topic gives old offsets to new records, and an
// undeletion gives new offsets to old records. The destination therefore stores this history with its data:
//
//     v1 epochs=7/7 repeated=80/95 topic=POSITION has=DELIVERIES branch=0/0/80/0 rewind=1/80//0
//                                  └ repeated for each deleted topic, and last for the current one ┘
//
// A restore and an undeletion are followed exactly. Wherever the history cannot prove that the destination
// has a record, the sink stores the record again, and `repeated` covers its offset. Do not add a field to
// make such a case exact. docs/internals/sink-history.md has a picture of each case.
//
// Invariants:
// - Two different records of a partition never have the same id.
// - A record counts as stored only if the log is known to have the record that was delivered at its offset.

import { MoldauError } from '@moldau/primitives';
import { AdminContext } from '../admin/core/admin-context.ts';
import { listMerges, type PartitionMerge } from '../admin/topics/deleted-topics.ts';
import type { Cluster } from '../cluster/cluster.ts';
import {
  checkPosition,
  COMPACTED,
  formatPosition,
  formatShortPosition,
  type LogPosition,
  type LogReader,
  parsePosition,
  type PositionCheck,
} from '../consumer/position/log-position.ts';
import { openLogReader } from '../consumer/position/log-reader.ts';
import type { TopicPartition } from '../record.ts';

export interface SinkHistory extends TopicHistory {
  /** The earlier topics of the same name, oldest first. An undeletion or a restore can bring one back. */
  readonly deletedTopics: readonly TopicHistory[];
  /** One range that covers all offsets, of any branch, whose records the destination can have twice. */
  readonly repeated?: OffsetRange | undefined;
  /** Undefined for Apache Kafka. */
  readonly epochs?: OwnerEpochs | undefined;
}

interface TopicHistory {
  /** How far the sink has read. It can be ahead of `deliveries.next`. */
  readonly position: LogPosition;
  /** Oldest first. It is empty for a deleted topic of which only the id is known. */
  readonly branches: readonly Branch[];
  readonly deliveries: Deliveries;
}

/** What the sink has read between two changes of the log. A record's id is NUMBER:OFFSET. */
interface Branch {
  readonly number: number;
  /** The topic still has the branch's records from `start` up to `end`, which is Infinity for the newest. */
  readonly start: number;
  readonly end: number;
  /** What undeletions have added to the offsets since the sink read them. */
  readonly shift: number;
  /** True if the branch began because the topic had lost records. */
  readonly isRewind: boolean;
}

/** The records that a destination has, either as originals or as redriven copies. */
export interface Deliveries {
  /** The offset at which the destination continues, or 0 if it stores none. */
  readonly next: number;
  /** The start and the exclusive end of each range, ascending. Only an undeletion puts one after `next`. */
  readonly bounds: readonly number[];
  /** From this offset on, a record outside the ranges is missing. An earlier one may be stored. */
  readonly knownFrom: number;
}

/** The two differ from a takeover until the next record or rewind. */
interface OwnerEpochs {
  /** The highest owner epoch that the destination has seen. A cluster with a lower one may change nothing. */
  readonly owner: number;
  /** The owner epoch of the position, or -1. Only a cluster with a higher one may lack the position. */
  readonly writer: number;
}

interface OffsetRange {
  readonly start: number;
  readonly end: number;
}

export interface SinkLog extends LogReader {
  /** Lists the undeletions that have appended a successor to the partition, oldest first. */
  listMerges(): Promise<readonly PartitionMerge[]>;
}

export interface FollowedLog {
  /** The history in the offsets that the log has now. */
  readonly history: SinkHistory;
  /**
   * - `none`: the log has what the sink has read.
   * - `rewound`: the topic has lost records.
   * - `recreated`: the log is another topic.
   * - `reverted`: the log is a deleted topic, as after a restore from before the deletion.
   * - `undeleted`: the topic that the sink has read was appended to a deleted one.
   */
  readonly change: 'none' | 'rewound' | 'recreated' | 'reverted' | 'undeleted';
}

export const HISTORY_FORMAT = 1;
const FORMAT = `v${HISTORY_FORMAT}`;
const OFFSETS_PER_BRANCH = 1_000_000_000_000_000n;
const MAX_DELETED_TOPICS = 4;
const NO_DELIVERIES: Deliveries = { next: 0, bounds: [], knownFrom: 0 };
const UNREAD: SinkHistory = {
  position: { offset: 0, topicId: undefined, marks: [] },
  branches: [{ number: 0, start: 0, end: Infinity, shift: 0, isRewind: false }],
  deliveries: NO_DELIVERIES,
  deletedTopics: [],
};

/**
 * Compares a stored history with the log. It does not check the owner epochs.
 *
 * @param next the offset that the destination has stored with the history, or 0
 * @throws the error of `log`
 */
export async function followLog(stored: SinkHistory, next: number, log: SinkLog): Promise<FollowedLog> {
  const current = withNext(stored, next);
  const check = current.position.offset === 0 ? undefined : await checkPosition(log, current.position);
  // The merges are read second, so they include the undeletion that has produced the checked log.
  const merges = await log.listMerges();
  if (check === undefined) return { history: addSuccessors(current, merges), change: 'none' };
  const { history, change } = await followChange(current, check, merges, log);
  return { history: addSuccessors(history, merges), change };
}

async function followChange(
  history: SinkHistory,
  { outcome, position: checked }: PositionCheck,
  merges: readonly PartitionMerge[],
  log: LogReader,
): Promise<FollowedLog> {
  const { position } = history;
  const hasSameId = position.topicId !== undefined && checked.topicId === position.topicId;

  if (position.topicId !== undefined && !hasSameId) {
    const undeleted = await followMerges(history, checked.topicId, merges, log);
    if (undeleted !== undefined) return { history: markUnseenMerges(undeleted, merges), change: 'undeleted' };
  }
  // Another id alone proves nothing, because a copy of a topic has the same batches.
  if (outcome === 'intact' && hasRecordsAhead(history, merges))
    return { history: { ...history, position: checked }, change: 'none' };
  if (outcome !== 'replaced' || hasSameId)
    return { history: await rewind(history, history, checked, log), change: 'rewound' };

  const topics = [...history.deletedTopics, close(history)];
  const earlier = topics.find((topic) => checked.topicId !== undefined && hasId(topic, checked.topicId));
  const left = { ...history, deletedTopics: keepDeleted(topics.filter((topic) => topic !== earlier)) };
  if (earlier !== undefined) {
    const { position: common } = await checkPosition(log, earlier.position);
    const reverted = await rewind(left, earlier, common, log);
    return { history: markUnseenMerges(reverted, merges), change: 'reverted' };
  }
  const deliveries = { ...NO_DELIVERIES, next: Math.min(history.deliveries.next, checked.offset) };
  let recreated = addBranch(left, { position: checked, branches: [], deliveries }, false);
  if (await canBeForgotten(topics, checked.offset, log))
    recreated = markRepeated(recreated, { start: checked.offset, end: (await log.describe()).endOffset });
  return { history: markUnseenMerges(recreated, merges), change: 'recreated' };
}

export function openSinkLog(cluster: Cluster, place: TopicPartition, signal: AbortSignal): SinkLog {
  return Object.assign(openLogReader(cluster, place, { signal }), {
    async listMerges() {
      const merges = await listMerges(new AdminContext(cluster), place.topic, { signal });
      return merges.filter(({ partition }) => partition === place.partition);
    },
  });
}

/** Notes that the destination can have the records of a range twice. The range can be empty. */
export function markRepeated(history: SinkHistory, { start, end }: OffsetRange): SinkHistory {
  if (start >= end) return history;
  const { repeated = { start, end } } = history;
  const joined = { start: Math.min(start, repeated.start), end: Math.max(end, repeated.end) };
  return { ...history, repeated: joined };
}

/**
 * Returns the followed history, in which the records that a restore has lost count as repeated if they were
 * written in transactions. A source or a stream application commits its input position in those transactions.
 * The restore rewinds that position too, so the producer sends the records again, at unknown offsets.
 *
 * @param mayBeRestored whether a restore, and not only a deletion, can have replaced the topic
 */
export function markResent(
  stored: SinkHistory,
  { history, change }: FollowedLog,
  mayBeRestored: boolean,
): SinkHistory {
  if (change === 'none' || change === 'undeleted' || (change === 'recreated' && !mayBeRestored))
    return history;
  const start = change === 'rewound' ? history.position.offset : 0;
  const topics = change === 'reverted' ? [...stored.deletedTopics, stored] : [stored];
  const ends = topics
    .filter(({ position }) => position.marks.some((mark) => mark.isTransactional && mark.nextOffset > start))
    .map(({ position, deliveries }) => Math.max(position.offset, deliveries.bounds.at(-1) ?? 0));
  return markRepeated(history, { start, end: Math.max(...ends) });
}

/** Returns the id of the record that the log has at an offset. It equals the offset until the log changes. */
export function findRecordId({ branches }: SinkHistory, offset: number): bigint {
  // The branch of an undeletion encloses the older ones that it has moved, so the oldest one counts.
  const { number, shift } = branches.find((branch) => contains(branch, offset)) ?? branches.at(-1)!;
  return BigInt(number) * OFFSETS_PER_BRANCH + BigInt(offset - shift);
}

/** Returns the parts of an id or a version. */
export function splitVersion(version: bigint): { readonly branch: number; readonly offset: number } {
  return { branch: Number(version / OFFSETS_PER_BRANCH), offset: Number(version % OFFSETS_PER_BRANCH) };
}

/** Returns the version of offset 0. It is above all versions from before the last change of the log. */
export function findBaseVersion({ branches }: SinkHistory): bigint {
  return BigInt(branches.at(-1)!.number) * OFFSETS_PER_BRANCH;
}

/** Returns the result of `findBaseVersion` before the last change of the log. */
export function findPreviousBaseVersion(history: SinkHistory): bigint {
  return findBaseVersion(history) - OFFSETS_PER_BRANCH;
}

/** Whether the destination has received records that the log no longer has. */
export function hasLostRecords({ branches, deletedTopics }: SinkHistory): boolean {
  return branches.some(({ isRewind }) => isRewind) || deletedTopics.some(isKnown);
}

/** Returns the parts of a range whose records the destination lacks. It is not known to lack older ones. */
export function listUndelivered({ deliveries }: SinkHistory, { start, end }: OffsetRange): OffsetRange[] {
  const bounds = [deliveries.knownFrom, ...deliveries.bounds, Infinity];
  const ranges: OffsetRange[] = [];
  for (let index = 0; index < bounds.length; index += 2)
    ranges.push({ start: Math.max(start, bounds[index]!), end: Math.min(end, bounds[index + 1]!) });
  return ranges.filter((range) => range.start < range.end);
}

export function formatHistory(history: SinkHistory): string {
  const { epochs, repeated } = history;
  const words = [FORMAT];
  if (epochs !== undefined) words.push(`epochs=${epochs.owner}/${epochs.writer}`);
  if (repeated !== undefined) words.push(`repeated=${repeated.start}/${repeated.end}`);
  for (const topic of [...history.deletedTopics, history]) {
    const { next, knownFrom, bounds } = topic.deliveries;
    const differences = bounds.map((bound, index) => bound - (bounds[index - 1] ?? 0));
    words.push(
      `topic=${topic === history ? formatPosition(topic.position) : formatShortPosition(topic.position)}`,
      `has=${[next, knownFrom, ...differences].join('/')}`,
    );
    for (const { number, start, end, shift, isRewind } of topic.branches)
      words.push(
        `${isRewind ? 'rewind' : 'branch'}=${number}/${start}/${end < Infinity ? end : ''}/${shift}`,
      );
  }
  return words.join(' ');
}

/**
 * Without a text, the history is that of an unread log.
 *
 * @throws MoldauError if the text is invalid, or has another format
 */
export function parseHistory(text: string | undefined): SinkHistory {
  if (text === undefined) return UNREAD;
  const subject = `The destination's stored history ${JSON.stringify(text.slice(0, 60))}`;
  if (!text.startsWith(`${FORMAT} `) && /^v\d+ /.test(text))
    throw new MoldauError(
      'INVALID_DATA',
      `${subject} does not have the format ${FORMAT}. Nothing was changed. Use the Moldau version that ` +
        'wrote it, or write to a new destination under another connector name.',
    );
  const [head = '', ...parts] = text.split(' topic=');
  const fields = /^v1(?: epochs=(\d{1,16})\/(-1|\d{1,16}))?(?: repeated=(\d{1,15})\/(\d{1,15}))?$/.exec(head);
  const topics = parts.flatMap((part) => parseTopic(part) ?? []);
  const current = topics.at(-1);
  const isComplete = topics.length === parts.length && topics.length <= MAX_DELETED_TOPICS + 1;
  if (fields === null || !isComplete || current?.branches.at(-1)?.end !== Infinity)
    throw new MoldauError(
      'INVALID_DATA',
      `${subject} is invalid. Restore it, or remove it to continue at the stored offset without a check.`,
    );
  const [, owner, writer, start, end] = fields;
  return {
    ...current,
    deletedTopics: topics.slice(0, -1),
    ...(owner !== undefined && { epochs: { owner: Number(owner), writer: Number(writer) } }),
    ...(start !== undefined && { repeated: { start: Number(start), end: Number(end) } }),
  };
}

function parseTopic(text: string): TopicHistory | undefined {
  const [positionText = '', has = '', ...words] = text.split(' ');
  const position = parsePosition(positionText);
  if (position === undefined || !/^has=\d{1,15}\/\d{1,15}(?:\/\d{1,15}\/\d{1,15}){0,10000}$/.test(has))
    return undefined;
  const [next = 0, knownFrom = 0, ...differences] = has.slice('has='.length).split('/').map(Number);
  const bounds: number[] = [];
  for (const difference of differences) bounds.push((bounds.at(-1) ?? 0) + difference);
  const branches: Branch[] = [];
  for (const word of words) {
    const match = /^(branch|rewind)=(\d{1,9})\/(\d{1,15})\/(\d{0,15})\/(-[1-9]\d{0,14}|\d{1,15})$/.exec(word);
    if (match === null) return undefined;
    const [, kind, number, start, end, shift] = match;
    branches.push({
      number: Number(number),
      start: Number(start),
      end: end === '' ? Infinity : Number(end),
      shift: Number(shift),
      isRewind: kind === 'rewind',
    });
  }
  return { position, branches, deliveries: { next, knownFrom, bounds } };
}

/** Adapts the history to the destination's offset, which a reset or an operator can have changed. */
function withNext(history: SinkHistory, next: number): SinkHistory {
  const { position, deliveries, deletedTopics } = history;
  if (next === deliveries.next) return history;
  const kept = cutDeliveries(deliveries, Math.min(next, deliveries.next));
  const isReset = next < deliveries.next;
  return {
    ...history,
    position: { ...position, offset: Math.max(next, position.offset) },
    deliveries: { ...kept, next, knownFrom: isReset ? kept.knownFrom : next },
    // The operator can have emptied the destination. The branches stay, so the records keep their ids.
    deletedTopics: deletedTopics.map((topic) => (isReset ? { ...topic, deliveries: NO_DELIVERIES } : topic)),
  };
}

/** Continues `topic` at `common`, before which the log has what the sink has read. */
async function rewind(
  history: SinkHistory,
  topic: TopicHistory,
  common: LogPosition,
  log: LogReader,
): Promise<SinkHistory> {
  const rewound = addBranch(history, { ...cut(topic, common.offset), position: common }, true);
  if (!(await canHaveLaterRecords(history, topic, common.offset, log))) return rewound;
  return markRepeated(rewound, { start: common.offset, end: (await log.describe()).endOffset });
}

/** Whether the destination can have some of the records that the log has from a rewind on. */
async function canHaveLaterRecords(
  { repeated }: SinkHistory,
  topic: TopicHistory,
  offset: number,
  log: LogReader,
): Promise<boolean> {
  const following = await log.batchAt(offset);
  if (following === undefined) return false;
  if (!isKnown(topic) || findEndAhead(topic) !== undefined) return true;
  // A rewind that undoes an earlier one can return to the records that were lost then.
  const newest = topic.branches.at(-1)!;
  if ((newest.isRewind && offset <= newest.start) || offset <= (repeated?.end ?? -1)) return true;
  // The rewind is exact if a mark or a new leader epoch shows that the following batch is another one.
  const { marks, offset: readEnd } = topic.position;
  const isMarked = marks.some((mark) => mark.offset === offset && mark.crc !== COMPACTED);
  const hasNewEpoch = following.leaderEpoch > (marks.at(-1)?.leaderEpoch ?? Infinity);
  return offset < readEnd && !isMarked && !hasNewEpoch;
}

/** No mark covers the moved records that the sink has yet to pass, but they stay as long as their merge. */
function hasRecordsAhead(topic: TopicHistory, merges: readonly PartitionMerge[]): boolean {
  const end = findEndAhead(topic);
  if (end === undefined) return true;
  return merges.some((merge) => hasId(topic, merge.topicId) && merge.end >= end);
}

function findEndAhead({ branches, position }: TopicHistory): number | undefined {
  const ends = branches.slice(0, -1).flatMap(({ start, end }) => (start < end ? end : []));
  const end = Math.max(...ends);
  return end > position.offset ? end : undefined;
}

/** Returns undefined unless undeletions have appended the history's topic to the topic `logId`. */
async function followMerges(
  stored: SinkHistory,
  logId: string | undefined,
  merges: readonly PartitionMerge[],
  log: LogReader,
): Promise<SinkHistory | undefined> {
  const shifts = findShifts(merges, logId);
  if (!shifts.has(stored.position.topicId)) return undefined;

  let history = stored;
  for (const merge of merges) {
    if (!hasId(history, merge.successorId)) continue;
    const { topicId, successorId, recordsEnd, start, end, shift } = merge;
    const found = history.deletedTopics.find((topic) => hasId(topic, topicId));
    const successor = close(history);
    // A restore can have changed either topic while the sink was not reading it.
    const trustsEarlier =
      found === undefined
        ? history.deletedTopics.length < MAX_DELETED_TOPICS
        : await isInLog(found, recordsEnd, shifts.get(topicId)!, log);
    const trustsLater = await isInLog(successor, end - shift, shifts.get(successorId)!, log);
    // A topic from the backup can lack its last records.
    const earlier = cut(found ?? onlyId(topicId), trustsEarlier ? start : 0);
    const later = cut(successor, trustsLater ? end - shift : 0);

    const others = history.deletedTopics.filter((topic) => topic !== found);
    const repeated = history.repeated && widen(history.repeated, shift);
    const left = { ...history, repeated, deletedTopics: keepDeleted([...others, onlyId(successorId)]) };
    history = addBranch(left, append(earlier, later, merge), false);
    if (!trustsEarlier) history = markRepeated(history, { start: 0, end: start });
    if (!trustsLater) history = markRepeated(history, { start, end });
    else if (history.deliveries.next <= start)
      history = markRepeated(history, { start, end: later.deliveries.knownFrom + shift });
  }
  return history;
}

/** The sink can read a topic only as a part of an undeleted one. Its id shows if a restore brings it back. */
function addSuccessors(history: SinkHistory, merges: readonly PartitionMerge[]): SinkHistory {
  const { deletedTopics } = history;
  const added = merges
    .filter(({ successorId }) => ![history, ...deletedTopics].some((topic) => hasId(topic, successorId)))
    .map(({ successorId }) => onlyId(successorId));
  return { ...history, deletedTopics: keepDeleted([...added, ...deletedTopics]) };
}

/** Whether an unknown log can be a topic that the sink has read, but for which the history had no room. */
async function canBeForgotten(topics: readonly TopicHistory[], start: number, log: LogReader) {
  const first = topics.length > MAX_DELETED_TOPICS ? await log.batchAt(start) : undefined;
  const marks = topics.flatMap(({ position }) => position.marks);
  return first !== undefined && marks.some(({ maxTimestamp }) => first.maxTimestamp <= maxTimestamp);
}

/** The log can contain a topic that the sink has read, from an undeletion that the sink has never seen. */
function markUnseenMerges(history: SinkHistory, merges: readonly PartitionMerge[]): SinkHistory {
  const shifts = findShifts(merges, history.position.topicId);
  let marked = history;
  for (const { topicId, successorId, start, end } of merges) {
    const shift = shifts.get(topicId);
    const wasRead = history.deletedTopics.some((topic) => hasId(topic, successorId) && isKnown(topic));
    if (wasRead && shift !== undefined)
      marked = markRepeated(marked, { start: start + shift, end: end + shift });
  }
  return marked;
}

/** Returns what the log has added to the offsets of each topic that it contains. */
function findShifts(merges: readonly PartitionMerge[], logId: string | undefined) {
  const shifts = new Map([[logId, 0]]);
  for (const { topicId, successorId, shift } of merges.toReversed())
    if (shifts.has(topicId)) shifts.set(successorId, shifts.get(topicId)! + shift);
  return shifts;
}

/** Whether the log agrees with the last batch before `end` that the sink has read from a merged topic. */
async function isInLog(topic: TopicHistory, end: number, shift: number, log: LogReader): Promise<boolean> {
  if (!isKnown(topic)) return false;
  const offset = Math.min(topic.position.offset, end) - 1;
  const mark = topic.position.marks.find(({ nextOffset }) => nextOffset > offset);
  const batch = mark === undefined || offset + shift < 0 ? undefined : await log.batchAt(offset + shift);
  // Retention and compaction contradict nothing. The merge has changed the leader epochs.
  if (mark === undefined || batch === undefined || batch.offset > offset + shift) return true;
  if (batch.crc === COMPACTED || mark.crc === COMPACTED) return true;
  return mark.offset <= offset ? batch.crc === mark.crc : batch.maxTimestamp <= mark.maxTimestamp;
}

/** Returns what the destination has of an undeleted topic, from what it has of the two parts. */
function append(earlier: TopicHistory, later: TopicHistory, merge: PartitionMerge): TopicHistory {
  const { topicId, recordsEnd, start, shift } = merge;
  const move = (offset: number): number => Math.max(start, offset + shift);
  /** The sink first completes the earlier part. */
  const resume = (inEarlier: number, inLater: number): number =>
    inEarlier < recordsEnd || inLater === 0 ? inEarlier : move(inLater);
  const moved = later.branches.map((branch) => ({
    ...branch,
    start: move(branch.start),
    end: move(branch.end),
    shift: branch.shift + shift,
  }));
  const { next, bounds, knownFrom } = later.deliveries;
  return {
    position: { topicId, marks: [], offset: resume(earlier.position.offset, later.position.offset) },
    branches: [...earlier.branches, ...moved],
    deliveries: {
      next: resume(earlier.deliveries.next, next),
      bounds: [...earlier.deliveries.bounds, ...bounds.map(move)],
      knownFrom: knownFrom > 0 ? move(knownFrom) : earlier.deliveries.knownFrom,
    },
  };
}

/** Makes `topic` the current one, with a new branch from its position on. */
function addBranch(history: SinkHistory, topic: TopicHistory, isRewind: boolean): SinkHistory {
  const { position, branches, deliveries } = topic;
  const number = history.branches.at(-1)!.number + 1;
  const added = { number, start: position.offset, end: Infinity, shift: 0, isRewind };
  return { ...history, position, deliveries, branches: [...branches, added] };
}

/** Ends the newest branch where the destination has stopped. */
function close({ position, branches, deliveries }: TopicHistory): TopicHistory {
  // A destination that stores an offset has exactly the records before it.
  const offset = deliveries.next || position.offset;
  const newest = { ...branches.at(-1)!, end: offset };
  return { position: { ...position, offset }, branches: [...branches.slice(0, -1), newest], deliveries };
}

/** Forgets the records from `end` on. */
function cut({ position, branches, deliveries }: TopicHistory, end: number): TopicHistory {
  return {
    position: { ...position, offset: Math.min(position.offset, end) },
    branches: branches.map((branch) => ({ ...branch, end: Math.min(branch.end, end) })),
    deliveries: cutDeliveries(deliveries, end),
  };
}

function cutDeliveries({ next, bounds, knownFrom }: Deliveries, end: number): Deliveries {
  const kept = bounds.filter((bound) => bound < end);
  if (kept.length % 2 === 1) kept.push(end);
  return { next: Math.min(next, end), bounds: kept, knownFrom: Math.min(knownFrom, end) };
}

function widen({ start, end }: OffsetRange, shift: number): OffsetRange {
  return { start: Math.max(0, start + Math.min(0, shift)), end: end + Math.max(0, shift) };
}

function keepDeleted(topics: readonly TopicHistory[]): readonly TopicHistory[] {
  return topics.slice(-MAX_DELETED_TOPICS);
}

function onlyId(topicId: string): TopicHistory {
  return { position: { topicId, offset: 0, marks: [] }, branches: [], deliveries: NO_DELIVERIES };
}

function isKnown({ branches }: TopicHistory): boolean {
  return branches.length > 0;
}

function hasId({ position }: TopicHistory, topicId: string): boolean {
  return position.topicId === topicId;
}

function contains({ start, end }: OffsetRange, offset: number): boolean {
  return start <= offset && offset < end;
}
