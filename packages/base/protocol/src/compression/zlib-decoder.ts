// Decompresses gzip and zstd synchronously, in steps, with a reused native context and output buffer.
//
// The public API of node:zlib cannot do that. It creates a stream, a context and output buffers for each
// input, which costs as much as the decompression itself. Its synchronous functions cannot pause, and its
// streams use the libuv thread pool. This module therefore calls the private `_handle.writeSync`, as npm's
// minizlib does. It first checks that the handle behaves as expected. If not, the caller uses the public API.
//
// Invariants:
// - One step reads at most INPUT_STEP_BYTES and writes at most OUTPUT_STEP_BYTES.
// - A decoder has one user at a time. It is reused only after it has decoded a complete, valid input.
// - Whether an input is accepted does not depend on earlier inputs. A consumer has a new decoder, and must be
//   able to read every batch that the broker has accepted.

import type { Gunzip } from 'node:zlib';
import { CompressionError, corrupt, tooLarge } from './codec.ts';

/** Input needs its own limit, because hostile input can be slow to decode and yet produce no output. */
const INPUT_STEP_BYTES = 64 * 1024;
const OUTPUT_STEP_BYTES = 256 * 1024;
/** A zstd context keeps its window, which grows with the output. After a larger output, it is freed. */
const MAX_REUSE_OUTPUT_BYTES = 8 * 1024 * 1024;
/** Z_NO_FLUSH and ZSTD_e_continue. */
export const NO_FLUSH = 0;

/** A decompression stream of node:zlib. */
type ZlibStream = Pick<Gunzip, 'on' | 'destroy' | 'errored'>;

/** The members of a stream that its type declaration omits. */
interface PrivateFields {
  reset(): void;
  readonly _handle: {
    writeSync(
      flush: number,
      input: Uint8Array,
      inputAt: number,
      inputLength: number,
      output: Uint8Array,
      outputAt: number,
      outputLength: number,
    ): void;
  };
  /** The numbers of output bytes and input bytes that the last write left unused. */
  readonly _writeState: Uint32Array;
}

interface Decoder {
  stream: ZlibStream & PrivateFields;
  readonly output: Uint8Array;
}

interface Part {
  readonly bytes: Uint8Array;
  /**
   * The number of leading bytes that are decoded in a step of their own. If libzstd gets a whole frame at
   * once, it does not check the window size and the block sizes, which a streaming consumer does check.
   */
  readonly headerLength?: number;
  /** The declared size of the output. A libzstd stream does not check it if the last block is empty. */
  readonly contentSize?: number | undefined;
  /**
   * If true, the part needs a new context. A zstd context keeps the largest window buffer that it has needed,
   * and would accept matches from beyond the declared window.
   */
  readonly canExceedWindow?: boolean;
}

export interface ZlibFormat {
  readonly codec: 'gzip' | 'zstd';
  readonly createStream: () => ZlibStream;
  readonly compress: (bytes: Uint8Array) => Uint8Array;
  /**
   * Splits the input into the parts that are decoded separately.
   * @throws CompressionError
   */
  readonly split: (bytes: Uint8Array) => readonly Part[];
  /** The flush mode for the end of a part. Either this mode or `split` must detect truncation. */
  readonly finalFlush: number;
}

export class ZlibDecoder {
  readonly #format: ZlibFormat;
  #idle: Decoder | undefined;
  #isSupported: boolean | undefined;

  constructor(format: ZlibFormat) {
    this.#format = format;
  }

  /** Implements `Codec.decompressChunksSync`. Returns undefined if Node.js lacks the private API. */
  chunks(bytes: Uint8Array, maxSize: number): Generator<Uint8Array, void, void> | undefined {
    this.#isSupported ??= this.#passesSelfTest();
    return this.#isSupported ? this.#decode(bytes, maxSize) : undefined;
  }

  /** Checks that a decoder can be reused, and that it reports truncated and corrupt input. */
  #passesSelfTest(): boolean {
    const text = 'Moldau '.repeat(100);
    const valid = this.#format.compress(Buffer.from(text));
    // In both formats, these bytes are the start of the first block's content.
    const damaged = Uint8Array.from(valid).fill(0xff, 10, 14);
    const decode = (bytes: Uint8Array): string | undefined => {
      try {
        return Array.from(this.#decode(bytes, text.length), (chunk) => String.fromCharCode(...chunk)).join(
          '',
        );
      } catch (error) {
        if (error instanceof CompressionError && error.code === 'CORRUPT') return undefined;
        throw error;
      }
    };
    try {
      return (
        [valid, valid].every((bytes) => decode(bytes) === text) &&
        [valid.subarray(0, -1), damaged].every((bytes) => decode(bytes) === undefined)
      );
    } catch {
      return false;
    }
  }

  *#decode(bytes: Uint8Array, maxSize: number): Generator<Uint8Array, void, void> {
    const { codec, split, finalFlush } = this.#format;
    const parts = split(bytes);
    const decoder = this.#idle ?? { stream: this.#createStream(), output: new Uint8Array(OUTPUT_STEP_BYTES) };
    this.#idle = undefined;
    const { output } = decoder;
    let size = 0;
    let isReusable = false;
    try {
      for (const { bytes: part, headerLength = 0, contentSize, canExceedWindow = false } of parts) {
        if (canExceedWindow) {
          decoder.stream.destroy();
          decoder.stream = this.#createStream();
        }
        const { stream } = decoder;
        const sizeBefore = size;
        const { _handle: handle, _writeState: unused } = stream;
        for (let at = 0, isDone = false; !isDone;) {
          const isHeader = at < headerLength;
          const length = isHeader ? headerLength - at : Math.min(INPUT_STEP_BYTES, part.length - at);
          const isLastInput = at + length === part.length;
          handle.writeSync(isLastInput ? finalFlush : NO_FLUSH, part, at, length, output, 0, output.length);
          if (stream.errored) throw corrupt(codec, stream.errored.message, stream.errored);
          const [unusedOutput, unusedInput] = [unused[0]!, unused[1]!];
          at += length - unusedInput;
          // With room left in the output, the decoder leaves input unread only at the end of the data. That
          // input is the zero padding after a gzip member, which the public API also ignores.
          isDone = unusedOutput > 0 && (isLastInput || unusedInput > 0);
          if (isDone && at < part.length && codec !== 'gzip') throw corrupt(codec, 'a frame ends too early');
          size += output.length - unusedOutput;
          if (size > maxSize) throw tooLarge(codec, maxSize);
          if (!isHeader) yield output.subarray(0, output.length - unusedOutput);
        }
        if (contentSize !== undefined && size - sizeBefore !== contentSize)
          throw corrupt(codec, `expected ${contentSize} bytes of content, found ${size - sizeBefore}`);
        stream.reset();
      }
      isReusable = size <= MAX_REUSE_OUTPUT_BYTES;
    } finally {
      if (isReusable && this.#idle === undefined) this.#idle = decoder;
      else decoder.stream.destroy();
    }
  }

  #createStream(): Decoder['stream'] {
    const stream = this.#format.createStream() as Decoder['stream'];
    // `#decode` reads errors from `stream.errored`. Without a listener, the event would end the process.
    stream.on('error', () => {});
    return stream;
  }
}
