// Reads a file of an archive. Whatever its format, each row is the JSON that the format `json` would write.
//
// Invariant: memory does not grow with the size of the file.

import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import type { ArchiveFiles } from './archive-directory.ts';
import { FileReader } from './file-reader.ts';
import type { ArchivedFile } from './list-archive.ts';

type ReadableFile = Pick<ArchivedFile, 'path' | 'draftPath' | 'format' | 'hasRecordRows'>;

const NEWLINE = 0x0a;
const CHUNK_BYTES = 256 * 1024;

/**
 * Yields groups of rows, in the order of their offsets.
 *
 * @throws Error if the file is missing or corrupt
 */
export async function* readRows(
  archive: Pick<ArchiveFiles, 'read'>,
  file: ReadableFile,
): AsyncGenerator<Buffer[]> {
  const reader = new FileReader(archive, file);
  if (file.format === '.parquet')
    yield* (await import('./read-parquet.ts')).readParquet(reader, file.hasRecordRows);
  else yield* readLines(reader, file.format === '.jsonl.gz');
}

/** @throws Error if the file is missing or corrupt */
export async function countRows(archive: Pick<ArchiveFiles, 'read'>, file: ReadableFile): Promise<number> {
  const reader = new FileReader(archive, file);
  if (file.format === '.parquet') return await (await import('./read-parquet.ts')).countParquetRows(reader);
  let count = 0;
  for await (const { length } of readLines(reader, file.format === '.jsonl.gz')) count += length;
  return count;
}

async function* readLines(reader: FileReader, isCompressed: boolean): AsyncGenerator<Buffer[]> {
  const raw = reader.chunks();
  // An error also reaches the loop below.
  const chunks = isCompressed ? pipeline(raw, createGunzip({ chunkSize: CHUNK_BYTES }), () => {}) : raw;
  let rest: Buffer | undefined;
  for await (const chunk of chunks as AsyncIterable<Buffer>) {
    if (chunk.length === 0) continue;
    const bytes: Buffer = rest === undefined ? chunk : Buffer.concat([rest, chunk]);
    const lines: Buffer[] = [];
    let start = 0;
    for (let end; (end = bytes.indexOf(NEWLINE, start)) >= 0; start = end + 1)
      lines.push(bytes.subarray(start, end));
    rest = bytes.subarray(start);
    if (lines.length > 0) yield lines;
  }
  if (rest?.length !== 0) throw new Error('The file is truncated.');
}
