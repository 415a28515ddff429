// Carries fetched batches to a query's process, on a pipe beside the IPC channel. That channel would copy
// them into garbage on both sides, for which V8 runs a major collection every few fetches.
//
// Invariant: the bytes on the pipe are in the order of the `fetched` messages, which have their sizes.

import { read } from 'node:fs';
import type { Writable } from 'node:stream';
import { promisify } from 'node:util';
import { Mutex } from '@moldau/primitives';
import type { FetchedBatches } from '../source/topic-source.ts';

export const BATCH_PIPE_FD = 4;

export interface AnnouncedBatches extends Omit<FetchedBatches, 'batches'> {
  readonly size: number;
}

const readInto = promisify(read);
const readMutex = new Mutex();

export function announceBatches({ batches, ...rest }: FetchedBatches): AnnouncedBatches {
  return { ...rest, size: batches.length };
}

/** Resolves when the pipe no longer uses the bytes, also if it has failed. */
export async function writeBatches(pipe: Writable, fetched: readonly FetchedBatches[]): Promise<void> {
  await Promise.all(
    fetched.map(({ batches }) => new Promise((resolve) => void pipe.write(batches, resolve))),
  );
}

/** For the query's process. */
export async function receiveBatches(announced: readonly AnnouncedBatches[]): Promise<FetchedBatches[]> {
  const bytes = await readMutex.run(() => readExactly(announced.reduce((sum, { size }) => sum + size, 0)));
  let end = 0;
  return announced.map(({ size, ...rest }) => ({ ...rest, batches: bytes.subarray(end, (end += size)) }));
}

async function readExactly(size: number): Promise<Uint8Array> {
  const bytes = Buffer.allocUnsafeSlow(size);
  for (let at = 0; at < size;) {
    const { bytesRead } = await readInto(BATCH_PIPE_FD, bytes, at, size - at, null);
    if (bytesRead === 0) throw new Error('the parent has closed the pipe');
    at += bytesRead;
  }
  return bytes;
}
