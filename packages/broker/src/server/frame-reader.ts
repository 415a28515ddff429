// Splits a connection's byte stream into frames. Each frame is an int32 length followed by that many bytes.
//
//   stream:  [len][ frame ..... ][len][ frame ][len][ fra     <- chunks end anywhere
//
// The network layer reuses its chunks, so each frame is copied once into its own buffer. Record batches are
// later kept as views of that buffer. For a large frame only the start is copied, and the network layer reads
// the rest directly into `receiveBuffer`.
//
// Only Produce requests use pooled buffers (log/reused-memory.ts), because only their lifetime is tracked. A
// large frame's full buffer is allocated after its first megabytes arrive, so a client cannot force an
// allocation just by announcing a size.
//
// Invariants: frames are delivered complete and in order, each in a buffer that nothing else uses.
import { ApiKey } from '@moldau/protocol';
import type { ReusedMemory, MemoryPiece } from '../log/reused-memory.ts';

const LENGTH_SIZE = 4;

/**
 * The rest of a frame is read in place if at least this much remains. Smaller remainders are copied, so that
 * one read can also include the following frames.
 */
const LEAST_ROOM = 32 * 1024;

/**
 * Frames up to this size are allocated immediately. Larger frames are fully allocated once this much has
 * arrived.
 */
const TRUSTED_SIZE = 2 * 1024 * 1024;

export interface FrameLimits {
  readonly maxFrameBytes: number;
  /** The config that sets the limit, for error messages. */
  readonly setting?: string | undefined;
}

export class FrameTooLarge extends Error {
  override readonly name = 'FrameTooLarge';
  readonly announced: number;
  constructor(announced: number, { maxFrameBytes, setting = 'socket.request.max.bytes' }: FrameLimits) {
    super(
      announced < 0
        ? `invalid frame size ${announced}`
        : `frame size ${announced} exceeds the limit of ${maxFrameBytes} bytes (${setting})`,
    );
    this.announced = announced;
  }
}

export class FrameReader {
  readonly #limits: FrameLimits;
  readonly #memory: ReusedMemory;
  readonly #onFrame: (frame: Buffer, piece: MemoryPiece | undefined) => void;
  readonly #length = Buffer.alloc(LENGTH_SIZE);
  #lengthFilled = 0;
  #frame: Buffer | undefined;
  #piece: MemoryPiece | undefined;
  #frameSize = 0;
  #filled = 0;

  /**
   * @param onFrame receives the frame and, if it is in a pooled buffer, that buffer, which it must release
   */
  constructor(
    limits: FrameLimits,
    memory: ReusedMemory,
    onFrame: (frame: Buffer, piece: MemoryPiece | undefined) => void,
  ) {
    this.#limits = limits;
    this.#memory = memory;
    this.#onFrame = onFrame;
  }

  /** The size of the partly received frame, or 0 between frames. */
  get begun(): number {
    return this.#frame === undefined ? 0 : this.#frameSize;
  }

  /**
   * The unfilled part of a large frame. The caller may read into it and then push() a view of the filled
   * part.
   */
  get room(): Uint8Array | undefined {
    const frame = this.#frame;
    if (frame === undefined || frame.length - this.#filled < LEAST_ROOM) return undefined;
    return frame.subarray(this.#filled);
  }

  /**
   * Consumes the next bytes of the stream and delivers every frame that they complete.
   *
   * @throws FrameTooLargeError after which the connection must be closed
   */
  push(chunk: Uint8Array): void {
    let at = 0;
    while (at < chunk.length) {
      if (this.#frame === undefined) {
        at = this.#readLength(chunk, at);
        if (this.#lengthFilled < LENGTH_SIZE) return;
        this.#begin(chunk, at);
      }
      at = this.#fill(chunk, at);
      if (this.#filled < this.#frameSize) return;
      const frame = this.#frame as unknown as Buffer;
      const piece = this.#piece;
      this.#frame = undefined;
      this.#piece = undefined;
      this.#filled = 0;
      this.#lengthFilled = 0;
      this.#onFrame(frame, piece);
    }
  }

  #readLength(chunk: Uint8Array, start: number): number {
    let at = start;
    while (at < chunk.length && this.#lengthFilled < LENGTH_SIZE)
      this.#length[this.#lengthFilled++] = chunk[at++] as number;
    return at;
  }

  #begin(chunk: Uint8Array, at: number): void {
    const size = this.#length.readInt32BE(0);
    if (size < 0 || size > this.#limits.maxFrameBytes) throw new FrameTooLarge(size, this.#limits);
    this.#frameSize = size;
    // The frame starts with the API key. If that has not arrived yet, use an ordinary buffer.
    const produces = at + 1 < chunk.length && chunk[at] === 0 && chunk[at + 1] === ApiKey.Produce;
    this.#piece = produces ? this.#memory.take(size) : undefined;
    if (this.#piece !== undefined) {
      this.#frame = this.#piece.bytes;
      return;
    }
    // A small frame may use Node's shared buffer pool. A large frame gets its own allocation, so that a view
    // of it retains nothing else.
    const first = Math.min(size, TRUSTED_SIZE);
    this.#frame = first < 4096 ? Buffer.allocUnsafe(first) : Buffer.allocUnsafeSlow(first);
  }

  #fill(chunk: Uint8Array, start: number): number {
    let frame = this.#frame as Buffer;
    const take = Math.min(chunk.length - start, this.#frameSize - this.#filled);
    if (this.#filled + take > frame.length) {
      // The whole frame is already reserved (request-memory.ts), and the OS commits pages only on first
      // write. Growing in steps would copy the data repeatedly, and a 100 MB copy blocks the event loop.
      const grown = Buffer.allocUnsafeSlow(this.#frameSize);
      frame.copy(grown, 0, 0, this.#filled);
      frame = grown;
      this.#frame = grown;
    }
    // Bytes that were read into `receiveBuffer` need no copy.
    if (chunk.buffer !== frame.buffer || frame.length < LEAST_ROOM)
      frame.set(
        start === 0 && take === chunk.length ? chunk : chunk.subarray(start, start + take),
        this.#filled,
      );
    this.#filled += take;
    return start + take;
  }
}
