// The connections of one session to a PostgresModel. Each call is a step at which the source can crash.

import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { RetriableError } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';
import type { CurrentTable, Table } from '../src/source/server/catalog.ts';
import type { TextRow } from '../src/source/server/connection.ts';
import {
  type Catalog,
  type ChangeStream,
  type CopiedSlot,
  type Database,
  type Replication,
  type RowPage,
  type RowReader,
  TableChangedError,
  WATERMARK_PREFIX,
} from '../src/source/server/database.ts';
import type { Message, Relation } from '../src/source/server/pgoutput.ts';
import type { CapturedTable, PublicationState } from '../src/source/server/publication.ts';
import type { ServerState, SlotState } from '../src/source/server/server-state.ts';
import type { SourceIdentity } from '../src/source/server/slot-claims.ts';
import type { WalEntry } from '../src/source/server/slot-copy.ts';
import type { DefinedTable } from '../src/source/server/table-definitions.ts';
import { Visibility } from '../src/source/server/visibility.ts';
import {
  type Commit,
  INTEGER_OID,
  type ModelRow,
  type ModelTable,
  type PostgresModel,
} from './postgres-model.ts';

export const SERVER: ServerState = {
  version: 18,
  database: 'shop',
  encoding: 'UTF8',
  walLevel: 'logical',
  freeSlots: 10,
  maxSenders: 10,
  exposesSuperuser: false,
  canReplicate: true,
  canCreate: true,
  applicationName: 'moldau',
  synchronousStandbys: '',
  maxRetainedBytes: 2 ** 30,
  expiresSlots: false,
  outrunsStandby: false,
  moneyScale: 2,
};
const KEEPALIVE_MS = 1000;
const MAX_DELIVERED_MESSAGES = 8;

/** The process that runs the source. */
export interface SourceProcess {
  readonly clock: Clock;
  readonly random: Random;
  /** Applies the effect of a request after a delay. A fault can then lose the response. */
  readonly step: <T>(name: string, effect: () => T) => Promise<T>;
}

export class ModelDatabase implements Database {
  readonly #model: PostgresModel;
  readonly #process: SourceProcess;
  #stream: ModelStream | undefined;
  #isClosed = false;

  constructor(model: PostgresModel, process: SourceProcess) {
    this.#model = model;
    this.#process = process;
  }

  openCatalog(): Promise<Catalog> {
    const model = this.#model;
    return Promise.resolve({
      // The monitor polls these three. As steps, they would only repeat the same crash.
      readServerState: () => Promise.resolve({ ...SERVER, maxRetainedBytes: model.maxRetainedBytes }),
      readSlot: () => Promise.resolve(describeSlot(model)),
      readClaim: () => Promise.resolve(model.claim),
      addClaim: (epoch) =>
        this.#step('claim the slot', () => {
          model.claim = Math.max(model.claim, epoch);
          return true;
        }),
      hasClient: (identity) =>
        this.#step('identify the client', () => isDeepStrictEqual(model.sender?.identity, identity)),
      evictClient: () =>
        this.#step('evict the client', () =>
          model.sender?.fail(new RetriableError('The stream was terminated.')),
        ),
      readVersion: () =>
        this.#step('read the version', () => ({
          text: model.tables
            .map((table) => [findVisibleShape(table).writer.xid, table.entry, table.isPublished])
            .join(),
          tables: model.tables.length + model.otherTables,
          visibility: model.takeSnapshot(),
        })),
      hasWaitingVerifier: () => this.#step('look for a verifier', () => model.hasWaitingVerifier),
      inspectPublication: () => this.#step('inspect the publication', () => describePublication(model)),
      extendPublication: async (state) => {
        if (state.exists && state.addable.length === 0) return state;
        return await this.#step('extend the publication', () => {
          model.hasPublication = true;
          for (const table of model.tables) table.isPublished ||= state.addable.includes(table.name);
          return describePublication(model);
        });
      },
      includeFuturePartitions: () => Promise.resolve(),
      readInclusion: (oid) =>
        this.#step('read the inclusion', () => {
          const { shapes, isPublished: isListed } = model.getTable(oid);
          return { creationXid: String(shapes[0]!.writer.xid), isListed, isInherited: false, siblings: [] };
        }),
      readAttributes: () => assert.fail('the model has no column filters'),
      readTableDefinitions: (_filter, captured) =>
        this.#step('read the definitions', () => captured.map((table) => define(model, table))),
      describeRelation: (relation) => this.#step('describe a relation', () => toTable(relation)),
      readTableOrigin: () => Promise.resolve('application'),
      readPartitionFile: () => assert.fail('the model has no partitions'),
      readOpenTransactions: () =>
        this.#step('list the transactions', () => Array.from(model.running, ({ xid }) => xid)),
      emitWatermark: () =>
        this.#step('emit a watermark', () =>
          model.transact((writer) => model.emit(writer, WATERMARK_PREFIX, '')),
        ),
    });
  }

  openReader(): Promise<RowReader> {
    const model = this.#model;
    let snapshot: Visibility | undefined;
    const findShape = (oid: number) =>
      model.getTable(oid).shapes.findLast(({ writer }) => snapshot?.includes(writer.xid) ?? true);
    const read = ({ oid, columns }: CurrentTable): ModelRow[] => {
      const table = model.getTable(oid);
      const current = table.shapes.at(-1)!;
      if (
        current.file !== findShape(oid)!.file ||
        columns.some(({ name }, index) => name !== current.columns[index]!.name)
      )
        throw new TableChangedError(`The table ${table.name} has changed.`);
      return model.read(table, snapshot);
    };
    return Promise.resolve({
      begin: (exported) =>
        this.#step('begin', () => {
          assert.equal(snapshot, undefined, 'a transaction is already open');
          snapshot = exported === undefined ? model.takeSnapshot() : new Visibility(exported);
        }),
      end: () => Promise.resolve((snapshot = undefined)),
      readVisibility: async () =>
        snapshot ?? (await this.#step('read the visibility', () => model.takeSnapshot())),
      describeTable: (oid) => {
        const shape = findShape(oid);
        return Promise.resolve(
          shape && {
            ...toTable(shape.relation),
            operatorSchemas: [],
            isPartitioned: false,
            rowFilter: null,
            estimatedRows: 0,
          },
        );
      },
      readAfter: (table, key, { rows }) =>
        this.#step('read a chunk', () =>
          toPage(
            read(table)
              .filter(([id]) => key === undefined || Number(id) > Number(key[0]))
              .slice(0, rows),
          ),
        ),
      scan: (table) =>
        this.#step('open a cursor', () => {
          const remaining = read(table);
          return {
            fetch: (rows: number) => this.#step('fetch', () => toPage(remaining.splice(0, rows))),
            close: () => Promise.resolve(),
          };
        }),
      readRow: (table, key, names) =>
        this.#step('read a row', () => {
          const row = read(table).find(([id]) => id === key[0]);
          if (row === undefined) return undefined;
          const { writer } = model.getTable(table.oid).versions.find((version) => version.row === row)!;
          return names.map((name) =>
            name === 'xmin'
              ? String(writer.xid)
              : row[table.columns.findIndex((each) => each.name === name)]!,
          );
        }),
      openPartition: () => assert.fail('the model has no partitions'),
      close: () => {},
    });
  }

  openReplication(identity: SourceIdentity): Promise<Replication> {
    const model = this.#model;
    return Promise.resolve({
      identifySystem: () =>
        this.#step('identify the system', () => ({
          history: { system: '1', timeline: 1 },
          endLsn: model.endLsn,
        })),
      findSwitchLsn: () => assert.fail('the model has one timeline'),
      createSlot: async () => {
        const awaited = new Set(model.running);
        while (!awaited.isDisjointFrom(model.running)) await sleep(this.#process.clock, 100);
        return await this.#step('create the slot', () => {
          assert.equal(model.slot, undefined, 'the slot already exists');
          const lsn = ++model.endLsn;
          model.slot = { createdLsn: lsn, confirmedLsn: lsn, isInvalidated: false };
          // A slot builds its snapshot from the WAL, so it includes the logged transactions.
          const open = model.running.values().filter(({ state }) => state === 'open');
          return { lsn, exportedSnapshot: model.takeSnapshot(open).text };
        });
      },
      enableFailover: () => assert.fail('the slot already fails over'),
      dropSlot: () => this.#step('drop the slot', () => (model.slot = undefined)),
      stream: (startLsn) => (this.#stream = new ModelStream(model, this.#process, identity, startLsn)),
    });
  }

  copySlot(): Promise<CopiedSlot> {
    const model = this.#model;
    const step = this.#step.bind(this);
    return step('copy the slot', (): CopiedSlot => ({
      startLsn: model.slot!.confirmedLsn,
      async *read(tables, fromLsn, toLsn) {
        assert(fromLsn >= this.startLsn, 'the copy of the slot lacks the requested WAL');
        const entries = model.wal
          .filter(({ endLsn }) => endLsn > fromLsn && endLsn <= toLsn)
          .flatMap(({ xid, changes }): WalEntry[] => [
            ...tables
              .filter(({ creationXid }) => creationXid === String(xid))
              .map(({ oid }) => ({ kind: 'creation' as const, oid })),
            ...changes.flatMap(({ change, relations }): WalEntry[] =>
              change.kind === 'insert' && tables.some(({ oid }) => oid === change.oid)
                ? [{ ...change, kind: 'insert', xid, relation: relations![0]!, row: change.row as TextRow }]
                : [],
            ),
          ]);
        while (entries.length > 0) yield await step('read the copy', () => entries.splice(0, 2));
      },
      close: () => {},
    }));
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.#stream?.[Symbol.dispose]();
  }

  #step<T>(name: string, effect: () => T): Promise<T> {
    return this.#process.step(name, () => {
      if (this.#isClosed) throw new RetriableError('The connection is closed.');
      return effect();
    });
  }
}

/** Delivers a few messages at a time, so that a batch can end anywhere in a transaction. */
class ModelStream implements ChangeStream {
  readonly started = Promise.resolve();
  readonly takenBytes = 0;
  readonly identity: SourceIdentity;
  /** True while the source waits, and has received the whole WAL. */
  isIdle = false;
  readonly #model: PostgresModel;
  readonly #process: SourceProcess;
  readonly #described = new Set<Relation>();
  readonly #sent: Message[] = [];
  readonly #received: Message[] = [];
  #sentLsn: number;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  constructor(model: PostgresModel, process: SourceProcess, identity: SourceIdentity, startLsn: number) {
    assert.equal(model.sender, undefined, 'the slot is in use');
    model.sender = this;
    this.identity = identity;
    this.#model = model;
    this.#process = process;
    this.#sentLsn = Math.max(startLsn, model.slot!.confirmedLsn);
  }

  get hasMessages(): boolean {
    return this.#received.length > 0;
  }

  take(): Message | undefined {
    this.throwIfFailed();
    return this.#received.shift();
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  async wait(): Promise<void> {
    if (this.hasMessages || this.#failure !== undefined) return;
    const { clock, random, step } = this.#process;
    this.#decode();
    if (this.#sent.length === 0) {
      this.isIdle = true;
      await new Promise<void>((resolve) => {
        clock.setTimer(KEEPALIVE_MS, resolve);
        this.#wake = () => clock.defer(resolve);
      });
      this.isIdle = false;
      this.#decode();
    }
    if (this.#sent.length === 0) this.#received.push({ kind: 'keepalive', lsn: this.#sentLsn });
    else
      await step('receive', () =>
        this.#received.push(...this.#sent.splice(0, 1 + random.integer(MAX_DELIVERED_MESSAGES))),
      );
  }

  lookAhead(): Promise<readonly Message[]> {
    return this.#process.step('look ahead', () => {
      this.#decode();
      return [...this.#received, ...this.#sent];
    });
  }

  wake(): void {
    this.isIdle = false;
    this.#wake?.();
    this.#wake = undefined;
  }

  confirm(lsn: number): void {
    const { slot, sender } = this.#model;
    if (sender === this) slot!.confirmedLsn = Math.max(slot!.confirmedLsn, lsn);
  }

  fail(error: Error): void {
    this.#failure ??= error;
    if (this.#model.sender === this) this.#model.sender = undefined;
    this.wake();
  }

  [Symbol.dispose](): void {
    this.fail(new RetriableError('The stream is closed.'));
  }

  #decode(): void {
    for (const commit of this.#model.wal) if (commit.endLsn > this.#sentLsn) this.#send(commit);
    this.#sentLsn = this.#model.endLsn;
  }

  #send({ xid, changes, endLsn }: Commit): void {
    const streamed = changes.filter(({ isStreamed }) => isStreamed);
    if (streamed.length === 0) return;
    this.#sent.push({ kind: 'begin', lsn: streamed[0]!.change.lsn, xid, commitMicros: endLsn });
    for (const { change, relations = [] } of streamed) {
      for (const relation of relations.filter((each) => !this.#described.has(each))) {
        this.#described.add(relation);
        this.#sent.push({ kind: 'relation', relation });
      }
      this.#sent.push(change);
    }
    this.#sent.push({ kind: 'commit', lsn: endLsn });
  }
}

export function toTable(relation: Relation): Table {
  const columns = relation.columns.map((column, index) => {
    const name = column.typeOid === INTEGER_OID ? 'int4' : 'text';
    const type = { name, origin: 'built-in', cast: name, modifier: -1, delimiter: ',' } as const;
    return { ...column, type, isRequired: index === 0, default: null };
  });
  return { ...relation, columns, key: relation.hasFullIdentity ? [] : [0], current: undefined };
}

function findVisibleShape({ shapes }: ModelTable): ModelTable['shapes'][number] {
  return shapes.findLast(({ writer }) => writer.state === 'visible')!;
}

function describePublication({ tables: all, hasPublication }: PostgresModel): PublicationState {
  const tables = all.filter(({ selection }) => selection !== 'excluded');
  return {
    exists: hasPublication,
    hasAllTables: false,
    captured: tables
      .filter(({ isPublished }) => isPublished)
      .map(({ oid, name, kind, shapes, entry }) => ({
        oid,
        schema: 'public',
        name,
        entry,
        key: kind === 'keyless' ? [] : [shapes.at(-1)!.columns[0]!.name],
      })),
    addable: tables.filter(({ isPublished }) => !isPublished).map(({ name }) => name),
    problems: [],
    warnings: [],
    tableWarnings: [],
    unmatched: [],
    newestOid: all.at(-1)?.oid ?? 0,
  };
}

function describeSlot({ slot, sender }: PostgresModel): SlotState | undefined {
  if (slot === undefined) return undefined;
  return {
    plugin: 'pgoutput',
    database: SERVER.database,
    activePid: sender === undefined ? null : 1,
    confirmedLsn: slot.confirmedLsn,
    invalidation: slot.isInvalidated ? 'wal_removed' : undefined,
    failsOver: true,
    retainedBytes: 0,
  };
}

function define(model: PostgresModel, table: CapturedTable): DefinedTable {
  const { oid, key } = table;
  const { file, columns } = findVisibleShape(model.getTable(oid));
  const definition = {
    oid,
    file,
    key,
    columns,
    lastColumn: columns.length,
    lastDroppedColumn: 0,
    partitions: [],
  };
  return {
    table,
    definition,
    estimatedRows: 0,
    lsn: model.endLsn + 1,
    omittedColumns: [],
    omittedChildren: [],
  };
}

function toPage(rows: readonly ModelRow[]): RowPage {
  return { rows: rows.map((row) => [...row]), bytes: rows.length, isCut: false };
}
