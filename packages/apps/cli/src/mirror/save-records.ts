// Writes the records that a failback removes to a file of JSON lines.
//
// Invariants:
// - The file is complete and durable when the function resolves.
// - A file with other content is never replaced, because it can hold the records of an earlier failback.
import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, createWriteStream, existsSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { type RecordBytes, toJsonRecord } from '@moldau/client/record-lines';
import { NodeDisk } from '@moldau/runtime/node/files';
import { usageFailure } from '../command/command-failure.ts';

/** Resolves to the number of records. */
export async function saveRecords(path: string, records: AsyncIterable<RecordBytes>): Promise<number> {
  const partial = `${path}.${randomUUID()}.partial`;
  let count = 0;
  async function* toLines(): AsyncGenerator<string> {
    for await (const record of records) {
      count++;
      yield `${JSON.stringify(toJsonRecord(record))}\n`;
    }
  }
  try {
    await pipeline(toLines, createWriteStream(partial, { flags: 'wx', mode: 0o600, flush: true }));
    if (existsSync(path) && (await hashFile(path)) !== (await hashFile(partial)))
      throw usageFailure(
        `${path} already exists with other content. This node is fenced, and nothing was removed.`,
        'Run the command again with another file for --save.',
      );
    await rename(partial, path);
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    throw usageFailure(
      `${path} cannot be written (${error.message}). This node is fenced, and nothing was removed.`,
      'Run the command again with another file for --save.',
    );
  } finally {
    await rm(partial, { force: true });
  }
  await new NodeDisk().syncDirectory(dirname(resolve(path)));
  return count;
}

async function hashFile(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  return hash.digest('hex');
}
