// Writes tables, JSON, YAML or raw lines to stdout, with backpressure.
//
// Invariants:
// - Only the command's result goes to stdout.
// - Memory use does not grow when the program that reads stdout is slow.
// - If that program, such as `head` or `less`, closes the pipe, the command exits without an error.

import { renderTable, renderFields, type Cell, type Table } from './table.ts';
import type { Terminal } from './terminal.ts';

export const OUTPUT_FORMATS = ['table', 'json', 'yaml'] as const;
/** Only `moldau sql` has CSV and Parquet. */
export type OutputFormat = (typeof OUTPUT_FORMATS)[number] | 'csv' | 'parquet';

/** Size of the write buffer. */
const CHUNK_BYTES = 64 * 1024;
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
const MAX_UTF8_BYTES_PER_UNIT = 3;

/** A command's result, in machine-readable and human-readable form. */
export interface View {
  /** Printed with -o json and -o yaml. */
  readonly data: unknown;
  /** Printed with -o table. */
  readonly tables: readonly (TableView | FieldsView | string)[];
}

export interface TableView extends Table {
  readonly title?: string;
  /** Printed instead of the table if it has no rows. */
  readonly empty?: string;
  readonly cell?: (text: string, column: number, row: number) => string;
}

interface FieldsView {
  readonly fields: readonly (readonly [string, Cell])[];
}

export interface OutputStream {
  write(text: string | Uint8Array): boolean;
  once(event: 'drain', listener: () => void): unknown;
}

export class Output {
  readonly format: OutputFormat;
  readonly terminal: Terminal;
  readonly #stream: OutputStream;
  #chunk = Buffer.alloc(0);
  #used = 0;
  #blocked: Promise<void> | undefined;

  constructor(stream: OutputStream, terminal: Terminal, format: OutputFormat) {
    this.#stream = stream;
    this.terminal = terminal;
    this.format = format;
  }

  /** Prints a result in the selected format. */
  async show(view: View): Promise<void> {
    await this.write(await renderView(view, this.format, this.terminal));
    await this.flush();
  }

  /** Buffers text or raw bytes. If this method returns a promise, await it before writing more. */
  write(data: string | Uint8Array): Promise<void> | undefined {
    const maxBytes = typeof data === 'string' ? data.length * MAX_UTF8_BYTES_PER_UNIT : data.length;
    if (maxBytes > this.#chunk.length - this.#used) {
      this.#writeBuffered();
      if (maxBytes > CHUNK_BYTES) return this.#writeToStream(data);
      this.#chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
    }
    if (typeof data === 'string') {
      this.#used += this.#chunk.write(data, this.#used);
    } else {
      this.#chunk.set(data, this.#used);
      this.#used += data.length;
    }
    return this.#blocked;
  }

  /** Writes the buffered data and waits until the stream can accept more. */
  async flush(): Promise<void> {
    this.#writeBuffered();
    await this.#blocked;
  }

  #writeBuffered(): void {
    if (this.#used === 0) return;
    const buffered = this.#chunk.subarray(0, this.#used);
    // The stream may keep a reference to these bytes, so later writes must not overwrite them.
    this.#chunk = this.#chunk.subarray(this.#used);
    this.#used = 0;
    void this.#writeToStream(buffered);
  }

  #writeToStream(data: string | Uint8Array): Promise<void> | undefined {
    if (this.#stream.write(data)) return undefined;
    this.#blocked ??= new Promise<void>((resume) => {
      this.#stream.once('drain', () => {
        this.#blocked = undefined;
        resume();
      });
    });
    return this.#blocked;
  }
}

export async function renderView(view: View, format: OutputFormat, terminal: Terminal): Promise<string> {
  if (format === 'json') return `${JSON.stringify(view.data, null, 2)}\n`;
  if (format === 'yaml') {
    const { stringify } = await import('yaml');
    return stringify(view.data, { lineWidth: 0 });
  }
  return view.tables.map((part) => renderPart(part, terminal)).join('\n');
}

function renderPart(part: TableView | FieldsView | string, terminal: Terminal): string {
  const head = (text: string): string => terminal.style('bold', text);
  if (typeof part === 'string') return `${part}\n`;
  if ('fields' in part) return renderFields(part.fields, head);
  const title = part.title === undefined ? '' : `${terminal.style(['bold', 'cyan'], part.title)}\n`;
  if (part.rows.length === 0 && part.empty !== undefined) return `${title}${part.empty}\n`;
  const cell = part.cell === undefined ? {} : { cell: part.cell };
  return title + renderTable(part, { width: terminal.width, head, ...cell });
}
