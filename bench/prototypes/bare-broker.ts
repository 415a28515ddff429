// A bare loop with the I/O of the local engine, for `npm run bench -- write-path`. It reads requests of a
// fixed size, computes their checksums, commits them in groups, and responds with one byte each.
//
//   usage: bare-broker.ts METHOD DIRECTORY REQUEST_BYTES        prints its port
//
// As in the engine, a small commit overwrites the WAL, and is later appended to a segment. A large commit
// goes straight to the segment.
import fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { crc32c } from '@moldau/protocol/records';
import type { Connection } from '@moldau/runtime';
import { NodeNetwork } from '@moldau/runtime/node';
import { type Method, METHODS } from './write-methods.ts';

const MB = 2 ** 20;
const WAL_BYTES = 32 * MB;
const FLUSH_BYTES = 4 * MB;
const CHECKPOINT_BYTES = 32 * MB;
const DIRECT_MIN_BYTES = MB / 2;
const BLOCK_BYTES = 4096;
const RESPONSE = [Buffer.alloc(1)];
const ZEROS = Buffer.alloc(BLOCK_BYTES);

const [name, directory, size] = process.argv.slice(2) as [keyof typeof METHODS, string, string];
const method: Method = METHODS[name];
const requestBytes = Number(size);
const { O_RDWR, O_CREAT, O_DSYNC, O_DIRECT } = fs.constants;
const open = (file: string, flags: number): number =>
  fs.openSync(join(directory, file), O_RDWR | O_CREAT | flags);
const [writev, fdatasync] = [promisify(fs.writev), promisify(fs.fdatasync)];
const asyncWrite = method.usesAsyncIo ? (await import('./async-io.ts')).createAsyncWrite() : undefined;

const preallocated = open('wal', 0);
for (let at = 0; at < WAL_BYTES; at += BLOCK_BYTES) fs.writeSync(preallocated, ZEROS);
fs.fsyncSync(preallocated);
const wal = open('wal', O_DSYNC | (method.bypassesForWal ? O_DIRECT : 0));
const segment = open('segment', method.bypassesForSegments ? O_DIRECT : 0);
const durableSegment = open('segment', O_DSYNC | (method.bypassesForSegments ? O_DIRECT : 0));

/** A resizable ArrayBuffer starts at a page boundary. */
const allocateAligned = (): Uint8Array =>
  new Uint8Array(new ArrayBuffer(WAL_BYTES, { maxByteLength: WAL_BYTES }));
const [commitMemory, flushMemory] = [allocateAligned(), allocateAligned()];
const freeBuffers: Uint8Array[] = [];
let pending: { readonly connection: Connection; readonly bytes: Uint8Array }[] = [];
const unflushed: Uint8Array[] = [];
let [walEnd, segmentEnd, syncedEnd] = [0, 0, 0];
let [isCommitting, isFlushing] = [false, false];

const padded = (count: number): number => Math.ceil((count * requestBytes) / BLOCK_BYTES) * BLOCK_BYTES;

/** Returns the padded requests, as a copy in `memory` if there is one. */
function prepare(requests: readonly Uint8Array[], memory: Uint8Array | false): Uint8Array[] {
  const total = padded(requests.length);
  if (memory === false) return [...requests, ZEROS.subarray(0, total - requests.length * requestBytes)];
  requests.forEach((bytes, index) => memory.set(bytes, index * requestBytes));
  return [memory.subarray(0, total)];
}

function append(fd: number, requests: readonly Uint8Array[], memory: Uint8Array): Promise<unknown> {
  const position = segmentEnd;
  segmentEnd += padded(requests.length);
  const written = writev(fd, prepare(requests, method.bypassesForSegments && memory), position);
  return written.then(() => freeBuffers.push(...requests));
}

async function commit(): Promise<void> {
  const group = pending;
  pending = [];
  const requests = group.map(({ bytes }) => bytes);
  const isDirect = requests.length * requestBytes >= DIRECT_MIN_BYTES;
  const frame = isDirect
    ? [commitMemory.subarray(-BLOCK_BYTES)]
    : prepare(requests, method.bypassesForWal && commitMemory);
  if (walEnd + DIRECT_MIN_BYTES + BLOCK_BYTES > WAL_BYTES) walEnd = 0;
  const written = asyncWrite?.(wal, frame[0]!, walEnd) ?? writev(wal, frame, walEnd);
  walEnd += isDirect ? BLOCK_BYTES : padded(requests.length);
  await (isDirect ? Promise.all([written, append(durableSegment, requests, commitMemory)]) : written);
  for (const [connection, all] of Map.groupBy(group, (each) => each.connection))
    connection.write(all.length === 1 ? RESPONSE : [Buffer.alloc(all.length)]);
  if (!isDirect) unflushed.push(...requests);
  if (!isFlushing && unflushed.length * requestBytes >= FLUSH_BYTES) void flush();
  isCommitting = false;
  scheduleCommit();
}

async function flush(): Promise<void> {
  isFlushing = true;
  await append(segment, unflushed.splice(0, (2 * FLUSH_BYTES) / requestBytes), flushMemory);
  isFlushing = false;
  if (segmentEnd - syncedEnd < CHECKPOINT_BYTES) return;
  syncedEnd = segmentEnd;
  await fdatasync(segment);
}

function scheduleCommit(): void {
  if (isCommitting || pending.length === 0) return;
  isCommitting = true;
  setImmediate(() => void commit());
}

const listener = await new NodeNetwork().listen({ host: '127.0.0.1', port: 0 }, (connection) => {
  const allocate = (): Uint8Array => freeBuffers.pop() ?? new Uint8Array(requestBytes);
  let [request, filled] = [allocate(), 0];
  return {
    readBuffer: () => (requestBytes - filled > 128 * 1024 ? request.subarray(filled) : undefined),
    data(chunk) {
      for (let at = 0; at < chunk.length;) {
        const count = Math.min(chunk.length - at, requestBytes - filled);
        if (chunk.buffer !== request.buffer) request.set(chunk.subarray(at, at + count), filled);
        [at, filled] = [at + count, filled + count];
        if (filled < requestBytes) return;
        crc32c(request);
        pending.push({ connection, bytes: request });
        [request, filled] = [allocate(), 0];
        scheduleCommit();
      }
    },
    drain() {},
    closed() {},
  };
});
process.stdout.write(`${listener.address.port}\n`);
