// Converts the history that a sink has stored in its destination from format 0 to format 1.
//
// Format 0 has no number. The earliest builds wrote only its first two parts.
//
//     POSITION  OFFSET ...                      the offset at which each branch after the first begins
//     left=TOPIC_ID/BRANCH/OFFSET[/HAS] ...     the deleted topics of the same name
//     moved=FROM/TO/START/END/SHIFT ...         the branches FROM to TO are now at START up to END
//     lost=BRANCH/STORED_END/EPOCH[/END/CRC] ...
//     twice=START/END  reset=BRANCH  has=HAS  epochs=OWNER/WRITER
//
//     HAS = KNOWN_FROM/GAPLESS_FROM/BOUND...    each bound is the difference from the one before
//
// Format 1 gives each branch its offsets. POSITION is the same in both.
//
//     v1 epochs=OWNER/WRITER repeated=START/END
//     topic=POSITION has=NEXT/KNOWN_FROM/BOUND... branch=NUMBER/START/END/SHIFT rewind=... for each topic
//
// Invariants:
// - A record before the position keeps its id, and no version decreases.
// - A record that the sink will store again is in the repeated range.

import { MoldauError } from '@moldau/primitives';

interface Range {
  readonly start: number;
  readonly end: number;
}

/** An undeletion, or if `from` is above `to`, a restore that has brought lost records back. */
interface Move extends Range {
  readonly from: number;
  readonly to: number;
  readonly shift: number;
}

interface Topic {
  readonly position: string;
  readonly offset: number;
  /** The last branch that has read the topic. */
  readonly lastBranch: number;
  /** Undefined if the destination stores no offset. */
  readonly has: readonly number[] | undefined;
}

interface History {
  readonly starts: readonly number[];
  /** The last one is the current topic. */
  readonly topics: readonly Topic[];
  readonly moves: readonly Move[];
  /** The end of the records that the newest branch has replaced. */
  readonly lostEnd: number;
  readonly twice: readonly Range[];
  readonly resetBranch: number;
  readonly epochs: readonly string[];
}

interface Branch extends Range {
  readonly number: number;
  readonly shift: number;
}

const WORDS = [
  /^\d{1,15}$/,
  /^left=[\w-]{1,22}(?:\/\d{1,15}\/\d{1,15}){1,10000}$/,
  /^moved=(?:\d{1,15}\/){4}-?\d{1,15}$/,
  /^lost=\d{1,15}(?:\/\d{1,15}){2}(?:\/\d{1,15}\/-?\d{1,10})?$/,
  /^twice=\d{1,15}\/\d{1,15}$/,
  /^reset=\d{1,15}$/,
  /^has=\d{1,15}\/\d{1,15}(?:\/\d{1,15}\/\d{1,15}){0,10000}$/,
  /^epochs=\d{1,16}\/(?:-1|\d{1,16})$/,
];
/** A restore or an undeletion adds at most three words, and the work is cubic in their number. */
const MAX_WORDS = 1000;

/**
 * Returns the text in format 1. It needs nothing but the text, so a destination can keep the former one
 * until its next write.
 *
 * @throws MoldauError if the text is invalid
 */
export function migrateHistory(text: string): string {
  const history = parse(text);
  const { topics, epochs } = history;
  const repeated = [...history.twice, ...findPendingRepeats(history)].filter(isFilled);
  const words = ['v1', ...epochs];
  if (repeated.length > 0) {
    const start = Math.min(...repeated.map((range) => range.start));
    words.push(`repeated=${start}/${Math.max(...repeated.map((range) => range.end))}`);
  }
  for (const [index, topic] of topics.entries()) {
    words.push(`topic=${topic.position}`, `has=${formatDeliveries(history, topic)}`);
    for (const { number, start, end, shift } of listBranches(history, index)) {
      const kind = isRewind(history, number) ? 'rewind' : 'branch';
      words.push(`${kind}=${number}/${start}/${end < Infinity ? end : ''}/${shift}`);
    }
  }
  return words.join(' ');
}

function parse(text: string): History {
  const [position = '', ...words] = text.split(' ');
  const isValid =
    /^\d{1,15}\//.test(position) &&
    words.length <= MAX_WORDS &&
    words.every((word) => WORDS.some((pattern) => pattern.test(word)));
  if (!isValid)
    throw new MoldauError(
      'INVALID_DATA',
      `The destination's stored history ${JSON.stringify(text.slice(0, 60))} is invalid. Restore it, or ` +
        'remove it to continue at the stored offset without a check.',
    );
  const listFields = (name: string): string[][] =>
    words.filter((word) => word.startsWith(`${name}=`)).map((word) => word.split(/[=/]/).slice(1));
  const listNumbers = (name: string): number[][] => listFields(name).map((fields) => fields.map(Number));

  const starts = words.filter((word) => !word.includes('=')).map(Number);
  const deleted = listFields('left').map(([topicId, branch, offset, ...has]) => ({
    position: `${offset}/${topicId}`,
    offset: Number(offset),
    lastBranch: Number(branch),
    has: has.length === 0 ? undefined : has.map(Number),
  }));
  const offset = Number.parseInt(position);
  const loss = listNumbers('lost').findLast(([branch]) => branch === starts.length - 1);
  return {
    starts,
    topics: [...deleted, { position, offset, lastBranch: starts.length, has: listNumbers('has').at(-1) }],
    moves: listNumbers('moved').map(([from = 0, to = 0, start = 0, end = 0, shift = 0]) => ({
      from,
      to,
      start,
      end,
      shift,
    })),
    lostEnd: loss?.[1] || (loss?.[3] ?? 0),
    twice: listNumbers('twice').map(([start = 0, end = 0]) => ({ start, end })),
    resetBranch: listNumbers('reset').at(-1)?.[0] ?? 0,
    epochs: words.filter((word) => word.startsWith('epochs=')).slice(-1),
  };
}

/**
 * A sink of format 0 skipped two kinds of unread records that its destination had: those that a move has
 * put ahead of it, and the lost records that an operator has produced again after a failover.
 */
function findPendingRepeats(history: History): Range[] {
  const { starts, topics, lostEnd, resetBranch } = history;
  const current = topics.at(-1)!;
  const next = current.has === undefined ? current.offset : findNext(current.has);
  const moved = listMoves(history, topics.length - 1)
    // A destination without an offset counted as reset in every branch, and relied on the ids instead.
    .filter(({ to }) => current.has === undefined || to >= resetBranch)
    .map(({ start, end }) => ({ start: Math.max(start, next), end }));
  const isRecovering = isRewind(history, current.lastBranch) && next < lostEnd;
  return isRecovering ? [...moved, { start: starts.at(-1)!, end: lostEnd }] : moved;
}

/** Format 0 lacks the destination's offset. A sink corrects one that is too low, and loses no record. */
function findNext([knownFrom = 0, , ...differences]: readonly number[]): number {
  return Math.max(
    knownFrom,
    differences.reduce((sum, difference) => sum + difference, 0),
  );
}

function formatDeliveries({ topics, resetBranch }: History, topic: Topic): string {
  const current = topics.at(-1)!;
  if (current.has === undefined || topic.lastBranch < resetBranch) return '0/0';
  if (topic.has === undefined) return `${topic.offset}/${topic.offset}`;
  const [knownFrom, , ...differences] = topic.has;
  return [topic === current ? findNext(topic.has) : topic.offset, knownFrom, ...differences].join('/');
}

/** The first branch that contains an offset gives the id, so the moved ones come first. */
function listBranches(history: History, topicIndex: number): Branch[] {
  const { starts, topics, moves } = history;
  const { offset, lastBranch } = topics[topicIndex]!;
  const moved = listMoves(history, topicIndex).flatMap((move) =>
    splitLog(starts.slice(0, move.to), moves.slice(0, moves.indexOf(move))).map(({ number, start, end }) => ({
      number,
      start: Math.max(move.start, start + move.shift),
      end: Math.min(move.end, end + move.shift),
      shift: move.shift,
    })),
  );
  const unmoved = splitLog(
    starts.slice(0, lastBranch),
    moves.filter(({ to }) => to < lastBranch),
  );
  const newest = unmoved.pop()!;
  // In format 1, a branch ahead of the position must be a part of an undeletion that the broker still knows.
  const earlier = [...moved, ...unmoved].map((branch) => ({ ...branch, end: Math.min(branch.end, offset) }));
  return [...earlier.filter(isFilled), topicIndex < topics.length - 1 ? { ...newest, end: offset } : newest];
}

function listMoves({ topics, moves }: History, topicIndex: number): Move[] {
  const first = (topics[topicIndex - 1]?.lastBranch ?? -1) + 1;
  return moves.filter(({ from }) => first <= from && from <= topics[topicIndex]!.lastBranch);
}

/** An offset belongs to the last branch that begins at or before it, and that has not been moved. */
function splitLog(starts: readonly number[], moves: readonly Move[]): Branch[] {
  const branches: Branch[] = [];
  let end = Infinity;
  for (let number = starts.length; number >= 0; number--) {
    const start = starts[number - 1] ?? 0;
    const isMoved = 0 < number && moves.some(({ from, to }) => from <= number && number <= to);
    if (start >= end || (isMoved && number < starts.length)) continue;
    branches.unshift({ number, start, end, shift: 0 });
    end = start;
  }
  return branches;
}

/** Whether the branch began because the topic had lost records, and was not recreated or undeleted. */
function isRewind({ topics, moves }: History, branch: number): boolean {
  const previous = branch - 1;
  return (
    branch > 0 &&
    !topics.some((topic) => topic.lastBranch === previous) &&
    !moves.some(({ from, to }) => from <= to && (to === previous || from === branch))
  );
}

function isFilled({ start, end }: Range): boolean {
  return start < end;
}
