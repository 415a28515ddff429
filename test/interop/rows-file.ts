// Stores the rows in a file for agents in any language, as one JSON `Row` per line.
import { createReadStream, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { cacheDirectory } from './cache-folder.ts';
import type { Row } from './dataset.ts';

export const rowsFile: string = join(cacheDirectory, 'rows.jsonl');

export function writeRowsFile(rows: readonly Row[]): void {
  mkdirSync(dirname(rowsFile), { recursive: true });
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
