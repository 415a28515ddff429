// The suite's records: 10,000 real flights (flights-10k.json from npm vega-datasets), keyed by origin
// airport. As in real topics, the 59 keys are heavily skewed. Values have 80 to 100 bytes.
//
// Values are not unique, so a record is identified by its position among the records of its key. The original
// timestamps are from 2001 and would expire immediately. They are replaced with timestamps one second apart
// that end at the current time.
import { createReadStream, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { nodeClientsDirectory } from './clients-node/install.ts';

export interface Row {
  readonly key: string;
  readonly value: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly timestamp: number;
}

export const SOURCE = 'flights-10k.json';

/** Reads the data set from the installed package. */
export function loadRows(now: number): Row[] {
  const path = join(nodeClientsDirectory, 'node_modules', 'vega-datasets', 'data', SOURCE);
  const flights = JSON.parse(readFileSync(path, 'utf8')) as { origin: string }[];
  return flights.map((flight, index) => ({
    key: flight.origin,
    value: JSON.stringify(flight),
    headers: { source: SOURCE, row: String(index) },
    timestamp: now - (flights.length - 1 - index) * 1000,
  }));
}

/** Each process has its own file, because concurrent suites write different timestamps. */
export const rowsFile: string = join(tmpdir(), `moldau-rows-${process.pid}.jsonl`);

/** Stores the rows in a file for agents in any language, as one JSON `Row` per line. */
export function writeRowsFile(rows: readonly Row[]): void {
  process.once('exit', () => rmSync(rowsFile, { force: true }));
  writeFileSync(rowsFile, rows.map((row) => `${JSON.stringify(row)}\n`).join(''));
}

/** Reads rows `from` (inclusive) to `to` (exclusive). */
export async function readRows(file: string, from: number, to: number): Promise<Row[]> {
  const rows: Row[] = [];
  let index = 0;
  for await (const line of createInterface({ input: createReadStream(file) })) {
    if (index >= from && index < to) rows.push(JSON.parse(line) as Row);
    if (++index >= to) break;
  }
  return rows;
}
