// What the copies of a cluster compete for: a replication slot, an archive and an export of the clicks, and a
// replica of the orders. The replica works like the search sink. The other connectors are the real ones.

import { basename, dirname } from 'node:path/posix';
import { isDeepStrictEqual } from 'node:util';
import { ArchiveTable } from '@moldau/archive-format/archive-table';
import type { TableReader, TableStore } from '@moldau/archive-format/table-store';
import { COPY_HEADER, INSERT_HEADER } from '@moldau/change-events';
import type { SharedDatabase } from '@moldau/cdc/test-support/shared-database';
import { type ConnectorDefinition, defineSink, type SinkRecord } from '@moldau/connect';
import { ArchiveSink, ExportSink, BucketStore, jsonLines } from '@moldau/connect/test-support/internals';
import { type InsertedRow, InsertJournal, type JournalStore } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import { SimulatedDisk, SimulatedObjectStore, type SimulatedScheduler } from '@moldau/runtime/simulated';
import { readTable } from '../../harness/archives/read-archive.ts';

export const CLICK_SINKS = ['archive', 'export'] as const;
export const SYSTEMS = ['slot', ...CLICK_SINKS, 'replica'] as const;
export type System = (typeof SYSTEMS)[number];

/** A connector that waits for a takeover must outlast its limit. */
const LIMITED = { 'errors.retry.timeout': 150_000 };

export const CONNECTORS = {
  source: {
    'connector.class': 'postgres-source',
    'connection.url': 'postgres://app@localhost/shop',
    'topic.prefix': 'shop',
    'table.include.list': 'public.orders',
    // The thread pool, which compresses large batches, is not simulated.
    'producer.override.compression.type': 'none',
  },
  archive: { 'connector.class': 'simulated-archive', topics: 'clicks', ...LIMITED },
  export: { 'connector.class': 'export', topics: 'clicks', ...LIMITED },
  replica: {
    'connector.class': 'replica',
    topics: 'shop.public.orders',
    'key.converter': 'json',
    ...LIMITED,
  },
};

export class ExternalSystems {
  readonly database: SharedDatabase;
  /** The ids of the orders. */
  readonly replica = new Set<number>();
  readonly #journalPages = new Map<number, string>();
  readonly #bucket: SimulatedObjectStore;
  readonly #tableFiles = new Map<string, Uint8Array>();
  #archivedClicks: number[] = [];
  #history: string | undefined;
  #ids = 0;

  constructor(scheduler: SimulatedScheduler, database: SharedDatabase) {
    this.database = database;
    this.#bucket = new SimulatedObjectStore({ scheduler });
  }

  listClicks(sink: (typeof CLICK_SINKS)[number]): number[] {
    if (sink === 'archive') return this.#archivedClicks;
    return [...this.#bucket.objects]
      .filter(([key]) => key.startsWith('clicks/'))
      .flatMap(([, bytes]) => Buffer.from(bytes).toString().trimEnd().split('\n'))
      .map(toClick);
  }

  createPlugins(onChange: (system: System) => void): ConnectorDefinition[] {
    return [
      this.database.createSource(() => onChange('slot')),
      this.#createArchive(() => onChange('archive')),
      this.#createExport(() => onChange('export')),
      this.#createReplica(() => onChange('replica')),
    ];
  }

  /** A former owner may still merge files, so only a commit of positions counts as a change. */
  #createArchive(onChange: () => void): ConnectorDefinition {
    const files = this.#tableFiles;
    const reader: TableReader = {
      list: async (directory) =>
        [...files.keys()].filter((path) => dirname(path) === directory).map((path) => basename(path)),
      read: async (path) => files.get(path),
    };
    const readPosition = async () => (await ArchiveTable.load(reader, 'clicks'))?.findPosition(0);
    const store: TableStore = {
      ...reader,
      write: async (path, content) => void files.set(path, content),
      remove: async (paths) => paths.forEach((path) => files.delete(path)),
      claim: async (path, content) => {
        const before = await readPosition();
        if (files.has(path)) return false;
        files.set(path, content);
        if (!isDeepStrictEqual(await readPosition(), before)) onChange();
        const rows = await readTable(reader, 'clicks');
        this.#archivedClicks = rows.map(({ record }) => toClick(Buffer.from(record.value!).toString()));
        return true;
      },
    };
    return defineSink({
      name: 'simulated-archive',
      doc: '',
      configDef: {},
      storesOffsets: true,
      keepsBytes: true,
      open: ({ clock, random, logger }) =>
        new ArchiveSink({
          store,
          location: async () => 'file:///archive',
          closeStore: async () => {},
          clock,
          random,
          logger,
          intervalMs: 2000,
          retention: { connector: 'archive', ms: -1 },
        }),
    });
  }

  #createExport(onChange: () => void): ConnectorDefinition {
    class ObservedStore extends BucketStore {
      override async claim(path: string, content: Uint8Array): Promise<boolean> {
        const isCommitted = await super.claim(path, content);
        if (isCommitted) onChange();
        return isCommitted;
      }
    }
    const disk = new SimulatedDisk();
    const format = jsonLines({ extension: '' });
    return defineSink({
      name: 'export',
      doc: '',
      configDef: {},
      storesOffsets: true,
      open: ({ clock }) =>
        new ExportSink({
          store: () => new ObservedStore(disk, this.#bucket),
          stagingParent: '/staging',
          disk,
          clock,
          newId: () => String(this.#ids++),
          getFormat: () => format,
          nulls: 'fail',
          partitioner: () => '',
          fileName: (_, first) => String(first),
          rotation: { records: 3, bytes: Infinity, ageMs: 2000 },
        }),
    });
  }

  #createReplica(onChange: () => void): ConnectorDefinition {
    const { replica } = this;
    const pages = this.#journalPages;
    const store: JournalStore = {
      read: async (page) => pages.get(page),
      write: async (page, text) => void pages.set(page, text),
      delete: async (page) => void pages.delete(page),
    };
    const deleteRows = async (rows: readonly InsertedRow[]): Promise<number> => {
      for (const [, id] of rows) if (replica.delete(Number(id))) onChange();
      return 0;
    };
    return defineSink({
      name: 'replica',
      doc: '',
      configDef: {},
      open: ({ clock, random }) => ({
        async write(records) {
          onChange();
          for (const record of records) replica.add(idOf(record));
        },
        histories: {
          read: async () => this.#history,
          update: async (_, change) => {
            await sleep(clock, random.integer(100));
            const text = change(this.#history);
            if (text === undefined) return;
            this.#history = text;
            onChange();
          },
        },
        trackInserts() {
          const journal = new InsertJournal({ clock, countPartitions: async () => 1 });
          return {
            add: (records, base) => journal.add(store, base, records.flatMap(toInsertedRows)),
            undo: (lost, baseVersion) => journal.undo(store, { lost, baseVersion, deleteRows }),
          };
        },
      }),
    });
  }
}

const toClick = (json: string): number => (JSON.parse(json) as { click: number }).click;
const idOf = ({ key }: SinkRecord): number => (key as { id: number }).id;

function toInsertedRows(record: SinkRecord): InsertedRow[] {
  if (record.headers.has(INSERT_HEADER)) return [[record.offset, String(idOf(record))]];
  return record.headers.has(COPY_HEADER) ? [[record.offset]] : [];
}
