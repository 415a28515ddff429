// The transaction that the writers of all partitions of a replica share. The runtime commits it at a boundary
// of the source. See docs/internals/replica-rounds.md.
//
//     use ─> begin ─> a step ─> a step ─> ... ─> the final steps ─> all offsets ─> commit
//
// Invariants:
// - One step runs at a time. A step that fails leaves the earlier ones intact, or breaks the transaction.
// - It commits only if no other worker has changed the offset of a partition that it has written.
// - It locks no offset before its end, so it never delays a takeover.

import {
  type CommitReader,
  RetriableError,
  RewindError,
  type SharedTransaction,
} from '@moldau/connect/toolkit';
import { sqlState } from '@moldau/postgres';
import { Mutex } from '@moldau/primitives';
import type { PostgresDatabase, Query } from '../../database/postgres-database.ts';
import { createCommitReader } from '../../source/boundary/commit-reader.ts';
import { runDdl } from '../table-definition.ts';
import { DeferredOffsets } from './deferred-offsets.ts';
import { HotRows } from './hot-rows.ts';
import { FIRST_SAVEPOINT, NestedQuery } from './nested-query.ts';

/** `isComplete` is true if every table is at a boundary of its source. */
type FinalStep = (isComplete: boolean) => Promise<void>;

interface OpenTransaction {
  readonly outer: Query;
  readonly nested: NestedQuery;
  /** Returns the connection to the pool, or closes it. */
  readonly end: (how: 'release' | 'close') => Promise<void>;
}

/**
 * A worker that has died must not keep its locks. A deferred constraint would fail at the commit, where its
 * record is unknown. A round takes as long as its changes need.
 */
const BEGIN = `begin isolation level read committed; set constraints all immediate;
  set local idle_in_transaction_session_timeout = '60s';
  select set_config('transaction_timeout', '0', true) where current_setting('transaction_timeout', true) <> '0';
  ${FIRST_SAVEPOINT}`;
/** A transaction notices the changes of the catalog when it takes a new lock. */
const REFRESH_CATALOG =
  'savepoint refresh; select from pg_language limit 0; rollback to refresh; release refresh';
const DEADLOCK_DETECTED = '40P01';

export class RoundTransaction implements SharedTransaction {
  readonly #database: Pick<PostgresDatabase, 'use'>;
  readonly #offsetsTable: string;
  /** Held by the open transaction, or by the work between two of them. */
  readonly #turn = new Mutex();
  readonly #steps = new Mutex();
  readonly #finalSteps = new Map<string, FinalStep>();
  /** The enums whose labels the transaction has renamed. */
  readonly #lockedEnums = new Set<string>();
  /** True after a rename or a held row has failed the round. It then does without both until it commits. */
  #isCareful = false;
  #hotRows: HotRows | undefined;
  #onCommitted: (() => void)[] = [];
  #offsets: DeferredOffsets;
  #open: OpenTransaction | undefined;
  #failure: RewindError | undefined;

  constructor(database: Pick<PostgresDatabase, 'use'>, offsetsTable: string) {
    this.#database = database;
    this.#offsetsTable = offsetsTable;
    this.#offsets = new DeferredOffsets(offsetsTable);
  }

  /** Those of the current transaction. */
  get offsets(): DeferredOffsets {
    return this.#offsets;
  }

  /** Those of the current transaction, unless it may hold none. */
  get hotRows(): HotRows | undefined {
    if (!this.#isCareful) this.#hotRows ??= new HotRows((reason) => this.#restartCarefully(reason));
    return this.#hotRows;
  }

  createReader(): CommitReader {
    return createCommitReader();
  }

  isBroken(): boolean {
    return this.#failure !== undefined;
  }

  /**
   * Runs a step, which can have transactions of its own. See nested-query.ts.
   *
   * @throws RewindError if the earlier steps are lost
   */
  use<T>(work: (query: Query) => Promise<T>): Promise<T> {
    return this.#steps.run(async () => {
      if (this.#failure !== undefined) throw this.#failure;
      const { nested } = (this.#open ??= await this.#begin());
      try {
        return await work((text, values) => nested.query(text, values));
      } catch (error) {
        // The other session waits for a lock that an earlier step has taken.
        const isDeadlock = sqlState((error as Error).cause) === DEADLOCK_DETECTED;
        const isIntact = !isDeadlock && (await succeeds(nested.abandon()));
        if (isIntact && nested.hasWrites) throw error;
        await this.#end(isIntact ? 'rollback' : 'close');
        if (!nested.hasWrites) throw error;
        const cause = error instanceof RetriableError ? error : new RetriableError('', { cause: error });
        throw (this.#failure = new RewindError((error as Error).message, { cause }));
      }
    });
  }

  /** Runs a read where it neither begins a transaction nor waits for the locks of the open one. */
  read<T>(work: (query: Query) => Promise<T>): Promise<T> {
    return this.#steps.run(async () => {
      const nested = this.#open?.nested;
      return await (nested === undefined
        ? this.#database.use(work)
        : work((...args) => nested.query(...args)));
    });
  }

  /** Runs background work on a connection of its own, while no transaction is open. */
  between<T>(work: (query: Query) => Promise<T>): Promise<T> {
    return this.#turn.run(() => this.#database.use(work));
  }

  /**
   * Creates enums and labels, which a transaction cannot use if it has added them itself. Call it in a step.
   * Enums are renamed only in a final step, so both connections know the same names.
   */
  async defineTypes(query: Query, statements: Iterable<string>): Promise<void> {
    const text = [...statements].join('; ');
    const locked = this.#lockedEnums.values().find((type) => text.includes(`alter type ${type} `));
    if (locked !== undefined) this.#restartCarefully(`The enum ${locked} needs a new label after a rename.`);
    await this.#database.use((own) => runDdl(own, text));
    await query(REFRESH_CATALOG);
  }

  /**
   * Returns whether a step may rename labels of the enum. `defineTypes` would then wait for this transaction,
   * so it fails the round instead, and the next attempt gets false.
   */
  lockLabels(type: string): boolean {
    if (!this.#isCareful) this.#lockedEnums.add(type);
    return !this.#isCareful;
  }

  /** Runs `step` before the commit, in place of an earlier one with that name. */
  addFinalStep(name: string, step: FinalStep): void {
    this.#finalSteps.set(name, step);
  }

  onCommit(listener: () => void): void {
    this.#onCommitted.push(listener);
  }

  async commit(isComplete: boolean): Promise<void> {
    const hotRows = this.#hotRows;
    if (hotRows?.isEmpty === false) await this.use((query) => hotRows.writeAll(query));
    for (const step of this.#finalSteps.values()) await step(isComplete);
    await this.#steps.run(async () => {
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#open !== undefined) {
        const { outer } = this.#open;
        await this.#offsets.write(outer);
        await outer('commit');
        await this.#end('release');
      }
      const listeners = this.#onCommitted;
      this.#reset('committed');
      for (const listener of listeners) listener();
    });
  }

  rollback(): Promise<void> {
    return this.#steps.run(async () => {
      await this.#end('rollback');
      this.#reset('rolled-back');
    });
  }

  /** Does not wait for a step, whose next statement fails. */
  close(): Promise<void> {
    this.#failure = new RewindError('The sink is closed.');
    return this.#end('close');
  }

  #restartCarefully(reason: string): never {
    this.#isCareful = true;
    throw (this.#failure = new RewindError(reason));
  }

  #reset(outcome: 'committed' | 'rolled-back'): void {
    this.#offsets.state = outcome;
    this.#offsets = new DeferredOffsets(this.#offsetsTable);
    this.#finalSteps.clear();
    this.#lockedEnums.clear();
    this.#hotRows = undefined;
    if (outcome === 'committed') this.#isCareful = false;
    this.#onCommitted = [];
    this.#failure = undefined;
  }

  async #begin(): Promise<OpenTransaction> {
    const begun = Promise.withResolvers<Query>();
    const ended = Promise.withResolvers<'release' | 'close'>();
    const holding = this.between(async (query) => {
      await query(BEGIN);
      begun.resolve(query);
      if ((await ended.promise) === 'close') throw new RewindError('The connection is closed.');
    }).catch(begun.reject);
    const outer = await begun.promise;
    return { outer, nested: new NestedQuery(outer), end: (how) => (ended.resolve(how), holding) };
  }

  async #end(how: 'release' | 'rollback' | 'close'): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    if (open === undefined) return;
    if (how !== 'rollback') return await open.end(how);
    await open.end((await succeeds(open.outer('rollback'))) ? 'release' : 'close');
  }
}

function succeeds(work: Promise<unknown>): Promise<boolean> {
  return work.then(
    () => true,
    () => false,
  );
}
