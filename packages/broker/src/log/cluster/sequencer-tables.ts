// What the sequencer is kept in, as one process reaches it: PostgreSQL in earnest, a few maps in simulations. turn-sequencer.ts makes a sequencer of it.
//
//   writer    a process, from its start on. `turn` moves with each of its commits, and whenever a partition is taken from it, changes its epoch, or is deleted
//   journal   what was committed and not settled yet: no other method but `journal` finds it
//
// Must stay true: a commit names the turn, and does nothing when it is another one; a partition has one writer at a time.
import type { JournalEntry, JournalPiece, JournalPlace, NotedCommit } from './journal.ts';
import type { Settlement } from './settlement.ts';
import type { CommitRow, Ends, OpenedPartition, Owned, PartitionToOpen, Sequencer } from './sequencer.ts';

export interface SequencerTables extends Omit<Sequencer, 'open' | 'claim' | 'commit' | 'follow'> {
  /** Makes this writer the one of partitions, and ends the turn of those who were before. False: there were none, and nothing was ever committed. */
  take(writer: string, asked: readonly PartitionToOpen[]): Promise<boolean>;
  /** Claims partitions that this writer has, and tells what they are. */
  open(writer: string, asked: readonly PartitionToOpen[]): Promise<Opened>;
  /** After it no commit counts that was asked for before. */
  endTurn(writer: string): Promise<void>;
  /** Claims some of what the writer has anew, and tells of all of it. */
  claim(writer: string, asked: readonly Owned[]): Promise<Turn>;
  /** Notes rows in the journal. They count from then on. */
  commit(writer: string, turn: number, noted: NotedRows): Promise<Noted>;
  /** Of each writer that has commits in the journal, the last one. */
  journalEnds(): Promise<readonly JournalPlace[]>;
  /** The oldest commits of a writer in the journal, in order, up to this one at most. */
  journal(upTo: JournalPlace): Promise<readonly JournalEntry[]>;
  /** Puts rows in place of commits in the journal, all of them or none. */
  settle(settlement: Settlement): Promise<SettleOutcome>;
  /** Rows and journal of some partitions at one moment: of the journal what their writers have committed behind these turns. */
  follow(numbers: readonly number[], turns: ReadonlyMap<string, number>): Promise<Followed>;
  /** The bytes of these pieces, one behind the other; undefined when some were settled meanwhile. */
  noted(pieces: readonly JournalPiece[]): Promise<readonly Uint8Array[] | undefined>;
  /** Resolves when all that was seen until now is there for good, whichever standby takes over. */
  confirm(): Promise<void>;
}

export interface Followed {
  /** Where the rows of each partition begin and end. What is not in it is gone. */
  readonly settled: ReadonlyMap<number, Ends>;
  /** In the order of their turns, with what they have of these partitions. */
  readonly commits: readonly NotedCommit[];
}

/**
 * - `done`     rows of deleted partitions were left out
 * - `changed`  others have settled some of it meanwhile, or its object was given up
 * - `broken`   a partition does not end where its new rows begin: somebody has written who must not
 */
export type SettleOutcome = 'done' | 'changed' | 'broken';

export interface Opened {
  /** When that was. */
  readonly turn: number;
  readonly partitions: readonly (OpenedPartition | undefined)[];
}

export interface Turn {
  readonly turn: number;
  readonly held: readonly HeldPartition[];
}

export interface HeldPartition extends Owned {
  readonly claim: number;
  readonly nextOffset: number;
}

export interface NotedRows {
  readonly rows: readonly CommitRow[];
  readonly objects: readonly string[];
  /** Of rows that lie in no object. */
  readonly bytes: Uint8Array;
}

export interface Noted {
  /** False: nothing was done, since it is another turn, or objects are lost. */
  readonly done: boolean;
  readonly lostObjects: readonly string[];
}
