// Reads request bodies within a memory limit. At the limit, the oldest upload is closed in favor of the new
// one, so that slow clients cannot lock out the others.

import type { Readable } from 'node:stream';
import type { Rejection } from './rejections.ts';

type Body =
  | { readonly ok: true; readonly bytes: Uint8Array }
  | { readonly ok: false; readonly rejection: Rejection };

const MAX_BUFFERED_BYTES = 32 * 1024 * 1024;
/** The memory of a Buffer object. A client can send each byte in a chunk of its own. */
const CHUNK_OVERHEAD_BYTES = 256;
const INCOMPLETE: Rejection = { reason: 'incomplete', message: 'The body did not arrive completely.' };

export class BodyReader {
  readonly #maxBodyBytes: number;
  readonly #tooLarge: Rejection;
  /** The functions that abort the uploads that hold memory, oldest first. */
  readonly #uploads = new Set<() => void>();
  #bufferedBytes = 0;

  constructor(maxBodyBytes: number) {
    this.#maxBodyBytes = maxBodyBytes;
    this.#tooLarge = { reason: 'size', message: `The body has more than ${maxBodyBytes} bytes.` };
  }

  /** Calls `onEnd` exactly once. */
  read(request: Readable, onEnd: (body: Body) => void): void {
    const chunks: Buffer[] = [];
    let bytes = 0;
    let hasEnded = false;
    const end = (body: Body): void => {
      if (hasEnded) return;
      hasEnded = true;
      this.#uploads.delete(abort);
      this.#bufferedBytes -= bytes + chunks.length * CHUNK_OVERHEAD_BYTES;
      chunks.length = 0;
      onEnd(body);
    };
    const abort = (): void => end({ ok: false, rejection: INCOMPLETE });
    request.on('data', (chunk: Buffer) => {
      if (hasEnded) return;
      if (bytes + chunk.length > this.#maxBodyBytes) return end({ ok: false, rejection: this.#tooLarge });
      chunks.push(chunk);
      bytes += chunk.length;
      this.#uploads.add(abort);
      this.#bufferedBytes += chunk.length + CHUNK_OVERHEAD_BYTES;
      while (this.#bufferedBytes > MAX_BUFFERED_BYTES) this.#uploads.values().next().value!();
    });
    request.on('end', () =>
      end({ ok: true, bytes: chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks) }),
    );
    request.on('close', abort);
  }
}
