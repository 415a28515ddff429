// Reads a file of an archive. Whatever its format, each row is the JSON that the format `json` would write.
//
// Invariant: memory does not grow with the size of the file.

import { type FileHandle, open } from 'node:fs/promises';
import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import type { ArchivedFile } from './list-archive.ts';

type ReadableFile = Pick<ArchivedFile, 'path' | 'draftPath' | 'format'>;

const NEWLINE = 0x0a;
const CHUNK_BYTES = 256 * 1024;

/**
 * Yields groups of rows, in the order of their offsets.
 *
 * @throws Error if the file is missing or corrupt
 */
export async function* readRows({ format, ...paths }: ReadableFile): AsyncGenerator<Uint8Array[]> {
  await using file = await openFile(paths);
  if (format === '.parquet') yield* (await import('./read-parquet.ts')).readParquet(file);
  else yield* readLines(file, format === '.jsonl.gz');
}

/** @throws Error if the file is missing or corrupt */
export async function countRows({ format, ...paths }: ReadableFile): Promise<number> {
  await using file = await openFile(paths);
  if (format === '.parquet') return await (await import('./read-parquet.ts')).countParquetRows(file);
  let count = 0;
  for await (const { length } of readLines(file, format === '.jsonl.gz')) count += length;
  return count;
}

function openFile({ path, draftPath }: Omit<ReadableFile, 'format'>): Promise<FileHandle> {
  return draftPath === undefined ? open(path) : open(draftPath).catch(() => open(path));
}

async function* readLines(file: FileHandle, isCompressed: boolean): AsyncGenerator<Uint8Array[]> {
  const raw = file.createReadStream({ highWaterMark: CHUNK_BYTES });
  // An error also reaches the loop below.
  const chunks = isCompressed ? pipeline(raw, createGunzip({ chunkSize: CHUNK_BYTES }), () => {}) : raw;
  let rest: Buffer | undefined;
  for await (const chunk of chunks as AsyncIterable<Buffer>) {
    const bytes: Buffer = rest === undefined ? chunk : Buffer.concat([rest, chunk]);
    const lines: Uint8Array[] = [];
    let start = 0;
    for (let end; (end = bytes.indexOf(NEWLINE, start)) >= 0; start = end + 1)
      lines.push(bytes.subarray(start, end));
    rest = bytes.subarray(start);
    if (lines.length > 0) yield lines;
  }
  if (rest?.length !== 0) throw new Error('The file is truncated.');
}
