// Implements DiskFile over a file descriptor.
//
// `writeDurably` depends on the platform:
//
//   Linux         writev on a second descriptor, opened with O_DSYNC     one thread pool job
//   elsewhere     writev, then fdatasync, on the same descriptor         two thread pool jobs
//
// On Linux, a large write is split into up to MAX_PARTS concurrent parts, each of which is durable
// independently.
//
// On macOS, O_DSYNC leaves data in the drive cache, whereas fs.fdatasync (F_FULLFSYNC in libuv) flushes it.
// Windows has no O_DSYNC. See docs/decisions/durable-writes.md for measurements.
//
// Invariants: a descriptor is closed only when no call is using it. Descriptor numbers are reused, so an
// in-flight write could otherwise go to another file.

import assert from 'node:assert/strict';
import fs from 'node:fs';

import { DiskError, type DiskFile } from '../disk.ts';
import { diskCall } from './disk-call.ts';

/** IOV_MAX on Linux and macOS: the maximum number of buffers in one writev call. */
export const MAX_BUFFERS_PER_WRITE = 1024;

/** Linux writes at most 2^31 - 4096 bytes per call, and larger writes are no faster. */
const MAX_BYTES_PER_WRITE = 1 << 30;

/**
 * A durable write is split into at most one part per this many bytes. Writes are split only at buffer
 * boundaries.
 */
export const MIN_PART_BYTES = 1 << 20;
/**
 * The maximum number of concurrent parts of one durable write. The libuv thread pool has four threads, and we
 * leave one for reads.
 */
const MAX_PARTS = 3;

/**
 * The size of each write that `allocate` makes. Linux caches a large write in equally large folios, and ext4
 * visits every block of a folio whenever a later write changes one of them.
 */
const ALLOCATION_WRITE_BYTES = 1 << 16;
/** `allocate` syncs after this many bytes, which bounds the delay of a concurrent durable write. */
const ALLOCATION_SYNC_BYTES = 1 << 20;

/** The signature of fs.writev. Tests inject an implementation that makes short writes. */
export type Writev = (
  fd: number,
  buffers: readonly Uint8Array[],
  position: number,
  done: (error: NodeJS.ErrnoException | null, written: number) => void,
) => void;

/** Whether the file is open read-only or read-write. */
export type NodeFileAccess = 'read' | 'write';

export class NodeFile implements DiskFile {
  readonly path: string;
  readonly #fd: number;
  readonly #access: NodeFileAccess;
  readonly #writev: Writev;
  /**
   * The O_DSYNC descriptor, opened by the first `writeDurably`. Resolves to undefined if it is unavailable.
   */
  #durableFd: Promise<number | undefined> | undefined;
  #inFlight = 0;
  #onIdle: (() => void) | undefined;
  #closed: Promise<void> | undefined;

  constructor(path: string, fd: number, access: NodeFileAccess, writev: Writev = fs.writev) {
    this.path = path;
    this.#fd = fd;
    this.#access = access;
    this.#writev = writev;
  }

  read(target: Uint8Array, position: number): Promise<number> {
    return this.#track('read', async () => {
      let bytesRead = 0;
      while (bytesRead < target.length) {
        const count = await diskCall<number>(this.path, 'read', (done) => {
          fs.read(this.#fd, target, bytesRead, target.length - bytesRead, position + bytesRead, done);
        });
        if (count === 0) {
          break;
        }
        bytesRead += count;
      }
      return bytesRead;
    });
  }

  write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    return this.#track('write', () => this.#writeAll(this.#fd, buffers, position));
  }

  writeDurably(buffers: readonly Uint8Array[], position: number): Promise<void> {
    return this.#track('write', async () => {
      this.#durableFd ??= this.#openDurable();
      const durableFd = await this.#durableFd;
      if (durableFd === undefined) {
        await this.#writeAll(this.#fd, buffers, position);
        await this.#fdatasync();
      } else {
        await this.#writeInParts(durableFd, buffers, position);
      }
    });
  }

  /**
   * Writes a large payload as concurrent parts, so that one part is copied into the page cache while another
   * waits for the device. Settles only after all parts have finished, even if one fails.
   */
  async #writeInParts(fd: number, buffers: readonly Uint8Array[], position: number): Promise<void> {
    const parts = splitIntoParts(buffers, position);
    if (parts.length === 1) {
      await this.#writeAll(fd, buffers, position);
      return;
    }
    const results = await Promise.allSettled(
      parts.map((part) => this.#writeAll(fd, part.buffers, part.position)),
    );
    for (const result of results) {
      if (result.status === 'rejected') {
        throw result.reason;
      }
    }
  }

  sync(): Promise<void> {
    return this.#track('sync', () => this.#fdatasync());
  }

  truncate(size: number): Promise<void> {
    return this.#track('truncate', async () => {
      await diskCall(this.path, 'truncate', (done) =>
        fs.ftruncate(this.#fd, size, (error) => done(error, undefined)),
      );
    });
  }

  /**
   * Extends the file to `size` by writing and syncing zeros, so it costs as much as a normal write. If the
   * disk fills up, the original file size is restored. Do not call it concurrently with a write past the
   * current end of the file.
   *
   * Node has no fallocate. Zero-filled blocks are also faster to overwrite than blocks that fallocate has
   * only reserved, because the overwrite changes no file system metadata. On a copy-on-write file system
   * (btrfs, ZFS), an overwrite still allocates new blocks and can run out of space.
   */
  allocate(size: number): Promise<void> {
    return this.#track('allocate', async () => {
      const oldSize = await this.#readSize();
      if (oldSize >= size) {
        return;
      }
      const zeros = new Uint8Array(Math.min(ALLOCATION_WRITE_BYTES, size - oldSize));
      try {
        for (let cursor = oldSize; cursor < size; cursor += zeros.length) {
          await this.#writeAll(this.#fd, [zeros.subarray(0, size - cursor)], cursor);
          const end = cursor + zeros.length;
          if (end >= size || (end - oldSize) % ALLOCATION_SYNC_BYTES === 0) await this.#fdatasync();
        }
      } catch (error) {
        // Truncate the file to its old size, to free the space. If the truncation also fails, report the
        // original error.
        await diskCall(this.path, 'truncate', (done) =>
          fs.ftruncate(this.#fd, oldSize, (error) => done(error, undefined)),
        ).catch(() => {});
        throw error;
      }
    });
  }

  size(): Promise<number> {
    return this.#track('stat', () => this.#readSize());
  }

  /** Waits for in-flight calls, then closes the file. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    if (this.#inFlight > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    const durableFd = await this.#durableFd;
    if (durableFd !== undefined) {
      await diskCall(this.path, 'close', (done) =>
        fs.close(durableFd, (error) => done(error ?? null, undefined)),
      );
    }
    await diskCall(this.path, 'close', (done) =>
      fs.close(this.#fd, (error) => done(error ?? null, undefined)),
    );
  }

  async #track<T>(action: string, work: () => Promise<T>): Promise<T> {
    if (this.#closed !== undefined) {
      throw new DiskError('OTHER', this.path, `Cannot ${action} ${this.path}: the file has been closed`);
    }
    this.#inFlight += 1;
    try {
      return await work();
    } finally {
      this.#inFlight -= 1;
      if (this.#inFlight === 0) {
        this.#onIdle?.();
      }
    }
  }

  async #readSize(): Promise<number> {
    const stats = await diskCall<fs.Stats>(this.path, 'stat', (done) => fs.fstat(this.#fd, done));
    return stats.size;
  }

  async #fdatasync(): Promise<void> {
    await diskCall(this.path, 'sync', (done) =>
      fs.fdatasync(this.#fd, (error) => done(error ?? null, undefined)),
    );
  }

  /**
   * Opens a second descriptor with O_DSYNC. The path goes through /proc, so it refers to the same file as
   * `#fd` even after a rename. Returns undefined if the descriptor cannot be opened. `writeDurably` then
   * falls back to writev and fdatasync.
   */
  async #openDurable(): Promise<number | undefined> {
    if (process.platform !== 'linux' || this.#access === 'read') {
      return undefined;
    }
    const flags = fs.constants.O_RDWR | fs.constants.O_DSYNC;
    return diskCall<number>(this.path, 'open', (done) =>
      fs.open(`/proc/self/fd/${this.#fd}`, flags, done),
    ).catch(() => undefined);
  }

  async #writeAll(fd: number, buffers: readonly Uint8Array[], position: number): Promise<void> {
    assert(Number.isSafeInteger(position) && position >= 0, `invalid position ${position} in ${this.path}`);
    let call = planWritev(buffers, 0, 0);
    let cursor = position;
    while (call.byteLength > 0) {
      const parts = call.parts;
      const written = await diskCall<number>(this.path, 'write', (done) =>
        this.#writev(fd, parts, cursor, done),
      );
      if (written === 0) {
        throw new DiskError(
          'IO',
          this.path,
          `Cannot write ${this.path}: writev wrote 0 bytes without reporting an error`,
        );
      }
      cursor += written;
      call = planNextWritev(buffers, call, written);
    }
  }
}

interface Part {
  readonly buffers: readonly Uint8Array[];
  readonly position: number;
}

/** Splits a write into consecutive parts of similar size. A small write remains one part. */
export function splitIntoParts(buffers: readonly Uint8Array[], position: number): Part[] {
  let total = 0;
  for (const buffer of buffers) {
    total += buffer.length;
  }
  const count = Math.min(MAX_PARTS, Math.floor(total / MIN_PART_BYTES), buffers.length);
  if (count <= 1) {
    return [{ buffers, position }];
  }
  const parts: Part[] = [];
  let from = 0;
  let start = position;
  let cursor = position;
  for (const [index, buffer] of buffers.entries()) {
    cursor += buffer.length;
    if (cursor - position >= (total * (parts.length + 1)) / count) {
      parts.push({ buffers: buffers.slice(from, index + 1), position: start });
      from = index + 1;
      start = cursor;
    }
  }
  if (from < buffers.length) {
    parts.push({ buffers: buffers.slice(from), position: start });
  }
  return parts;
}

/**
 * The arguments of one writev call. The call starts at byte `offset` of the caller's buffer number `index`.
 * `parts` holds the buffers to pass to writev, within MAX_BUFFERS_PER_WRITE and MAX_BYTES_PER_WRITE.
 */
interface WritevCall {
  readonly parts: readonly Uint8Array[];
  readonly byteLength: number;
  readonly index: number;
  readonly offset: number;
}

function planWritev(buffers: readonly Uint8Array[], index: number, offset: number): WritevCall {
  // Fast path: all buffers fit into one call.
  if (index === 0 && offset === 0 && buffers.length <= MAX_BUFFERS_PER_WRITE) {
    let total = 0;
    for (const buffer of buffers) {
      total += buffer.length;
    }
    if (total <= MAX_BYTES_PER_WRITE) {
      return { parts: buffers, byteLength: total, index, offset };
    }
  }
  const parts: Uint8Array[] = [];
  let byteLength = 0;
  for (let cursor = index; cursor < buffers.length && parts.length < MAX_BUFFERS_PER_WRITE; cursor++) {
    const buffer = buffers[cursor]!;
    const from = cursor === index ? offset : 0;
    const part = buffer.subarray(from, Math.min(buffer.length, from + MAX_BYTES_PER_WRITE - byteLength));
    if (part.length > 0) {
      parts.push(part);
      byteLength += part.length;
    }
    if (byteLength === MAX_BYTES_PER_WRITE) {
      break;
    }
  }
  return { parts, byteLength, index, offset };
}

/** Returns the arguments of the next writev call, given that the `previous` call wrote `written` bytes. */
function planNextWritev(buffers: readonly Uint8Array[], previous: WritevCall, written: number): WritevCall {
  let { index, offset } = previous;
  let remaining = written;
  while (index < buffers.length) {
    const rest = buffers[index]!.length - offset;
    if (remaining < rest) {
      offset += remaining;
      break;
    }
    remaining -= rest;
    index += 1;
    offset = 0;
  }
  return planWritev(buffers, index, offset);
}
