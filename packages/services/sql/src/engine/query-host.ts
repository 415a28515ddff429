// The main thread's part of a query: its tables, scans and events. The worker calls these methods.
//
// Invariants:
// - All tables are open, and so all ends are fixed, before the first scan starts.
// - A scan is at most one chunk ahead of DuckDB.
// - A statement restarts with wider columns at most once, and only before its columns are emitted.

import { closestName } from '@moldau/primitives';
import type { Notice, QueryEvent } from '../query.ts';
import { QueryError, type QueryErrorCode } from '../query-error.ts';
import type { ScanRequest, Table, TableContext, TableReference } from '../tables/table.ts';
import { type EncodedVector, encodeVector } from './encode-vector.ts';
import { addTypeHint } from './type-hints.ts';

export type TableShape = Pick<Table, 'columns' | 'estimatedRows'>;

type OpenTable = (reference: TableReference, context: TableContext) => Promise<Table>;

interface EncodedChunk {
  readonly rowCount: number;
  readonly vectors: readonly EncodedVector[];
}

interface Scan {
  readonly chunks: AsyncGenerator<EncodedChunk, undefined>;
  ahead?: Promise<IteratorResult<EncodedChunk, undefined>>;
}

export class QueryHost {
  readonly #context: TableContext;
  readonly #open: OpenTable;
  readonly #scans: Scan[] = [];
  readonly #progress = { scannedOffsets: 0, totalOffsets: 0 };
  #tables: readonly Table[] = [];
  readonly #opened = new Map<string, Promise<Table>>();
  readonly #widened = new Map<Table, Table>();
  #sampledReference: TableReference | undefined;
  #emptyReference: TableReference | undefined;
  #mayRestart = true;
  #heldColumns: QueryEvent | undefined;
  #hasNewProgress = false;
  #offer: { readonly event: QueryEvent; readonly taken: () => void } | undefined;
  #failure: QueryError | undefined;
  #wake: (() => void) | undefined;

  constructor(context: Omit<TableContext, 'addProgress'>, open: OpenTable) {
    this.#open = open;
    this.#context = {
      ...context,
      addProgress: (scannedOffsets, totalOffsets) => {
        this.#progress.scannedOffsets += scannedOffsets;
        this.#progress.totalOffsets += totalOffsets;
        this.#hasNewProgress = true;
        this.#wake?.();
      },
    };
  }

  /** For the main thread. When the iteration stops, the scans end and the worker's further calls fail. */
  async *events(): AsyncGenerator<QueryEvent> {
    try {
      for (;;) {
        this.#throwIfFailed();
        if (this.#hasNewProgress) {
          this.#hasNewProgress = false;
          yield { type: 'progress', ...this.#progress };
        } else if (this.#offer === undefined) {
          await new Promise<void>((resolve) => (this.#wake = resolve));
        } else {
          yield this.#offer.event;
          if (this.#offer.event.type === 'end') return;
          this.#offer.taken();
          this.#offer = undefined;
        }
      }
    } finally {
      this.fail('ENGINE_FAILED', 'The query has ended.');
      this.#offer?.taken();
      this.#endScans();
    }
  }

  listTopics(): Promise<readonly string[]> {
    return this.#context.source.listTopics();
  }

  async openTables(references: readonly TableReference[]): Promise<TableShape[]> {
    const tables = references.map((reference) => {
      const key = JSON.stringify(reference);
      const table = this.#opened.get(key) ?? this.#openOrSuggest(reference);
      this.#opened.set(key, table);
      return table;
    });
    this.#tables = (await Promise.all(tables)).map((table) => this.#widened.get(table) ?? table);
    this.#sampledReference = references.find((_, index) => this.#tables[index]!.widen !== undefined);
    this.#emptyReference = references.find((_, index) => this.#tables[index]!.estimatedRows === 0);
    return this.#tables.map(({ columns, estimatedRows }) => ({ columns, estimatedRows }));
  }

  /** Returns the ID of the scan. It reads nothing yet. */
  startScan(tableIndex: number, request: ScanRequest): number {
    return this.#scans.push({ chunks: encodeChunks(this.#tables[tableIndex]!, request) }) - 1;
  }

  async nextChunk(scanId: number): Promise<EncodedChunk | undefined> {
    this.#throwIfFailed();
    const scan = this.#scans[scanId]!;
    const { value } = await (scan.ahead ?? scan.chunks.next());
    // The worker gets its response before this thread decodes the next chunk.
    scan.ahead = new Promise((resolve) => process.nextTick(() => resolve(scan.chunks.next())));
    // A failure matters only if DuckDB asks for that chunk.
    scan.ahead.catch(() => {});
    return value;
  }

  /** Otherwise, `emit()` and `end()` throw if wider columns would hold values that have not fit. */
  preventRestart(): void {
    this.#mayRestart = false;
  }

  /** Returns whether the statement has failed only so that it runs again. */
  needsRestart(): boolean {
    return this.#widened.size > 0;
  }

  async emit(event: QueryEvent): Promise<void> {
    if (this.#mayRestart && this.#sampledReference !== undefined) {
      if (this.#heldColumns === undefined) {
        this.#heldColumns = event;
        return;
      }
      this.#mayRestart = false;
      this.#widenTables();
      if (this.needsRestart()) {
        this.#endScans();
        throw new QueryError('ENGINE_FAILED', 'The columns have changed.');
      }
      await this.#send(this.#heldColumns);
    }
    await this.#send(event);
  }

  #widenTables(): void {
    for (const table of new Set(this.#tables)) {
      const wider = table.widen?.();
      if (wider !== undefined) this.#widened.set(table, wider);
    }
  }

  #endScans(): void {
    for (const { chunks } of this.#scans) chunks.return(undefined).catch(() => {});
  }

  #send(event: QueryEvent): Promise<void> {
    this.#throwIfFailed();
    return new Promise((resolve) => {
      this.#offer = { event, taken: resolve };
      this.#wake?.();
    });
  }

  end(rowCount: number, limitNotices: readonly Notice[]): Promise<void> {
    const notices = [...new Set(this.#tables)].flatMap((table) => table.notices()).concat(limitNotices);
    return this.emit({ type: 'end', rowCount, scannedOffsets: this.#progress.scannedOffsets, notices });
  }

  /** Ends the query. Only the first failure is reported. */
  fail(code: QueryErrorCode, message: string): void {
    this.#failure ??= new QueryError(
      code,
      code === 'INVALID_QUERY'
        ? addTypeHint(message, { sampled: this.#sampledReference, empty: this.#emptyReference })
        : message,
    );
    this.#wake?.();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #openOrSuggest(reference: TableReference): Promise<Table> {
    try {
      return await this.#open(reference, this.#context);
    } catch (error) {
      if (!(error instanceof QueryError) || error.code !== 'TABLE_NOT_FOUND') throw error;
      const [name = ''] = reference.arguments;
      const topics = await this.listTopics();
      if (reference.kind === 'store' || topics.includes(name)) throw error;
      const near = closestName(name, topics) ?? topics.find((topic) => topic.endsWith(`.${name}`));
      if (near === undefined) throw error;
      throw new QueryError(error.code, `${error.message} Did you mean "${near}"?`);
    }
  }
}

async function* encodeChunks(table: Table, request: ScanRequest): AsyncGenerator<EncodedChunk, undefined> {
  const types = request.columns.map((index) => table.columns[index]!.type);
  for await (const { rowCount, columns } of table.scan(request)) {
    // For DuckDB, an empty chunk is the end of the table.
    if (rowCount > 0) yield { rowCount, vectors: types.map((type, i) => encodeVector(type, columns[i]!)) };
  }
}
