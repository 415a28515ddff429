// Accounts for one connection's unsent responses in the shared response memory pool.
//
//   reserve --> read records --> send --> read by the client
//   [ reserved -----------------][ unsent -----------------]
//
// Only responses that can be shortened (those with records) reserve memory in advance. Others are counted
// once sent.
//
// Invariants:
// - The reservation equals the reserved bytes plus the unsent bytes.
// - A pending reserve() resolves when the connection closes.
import type { Clock, Connection } from '@moldau/runtime';
import type { Hold } from '../fairness/memory-account.ts';
import { shareOfOne, type ConnectionAccounts } from './connection-accounts.ts';
import { AnswerWindow, LEAST_WINDOW_BYTES } from './answer-window.ts';
import type { Answered } from './request-pipeline.ts';

/** A connection's next request waits while it has more unsent response bytes than this. */
export const MAX_UNSENT_BYTES = 1024 * 1024;

export class UnsentAnswers {
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #hold: Hold;
  readonly #window: AnswerWindow;
  readonly #count = (): void => this.#hold.take(this.#reserved + this.#connection.unsent - this.#hold.bytes);
  #reserved = 0;
  #given = 0;
  #granted: (() => void) | undefined;
  #closed = false;

  constructor(connection: Connection, clock: Clock, { answers }: ConnectionAccounts, expel: () => void) {
    this.#connection = connection;
    this.#clock = clock;
    this.#hold = answers.open({ moved: () => (connection.unsent === 0 ? undefined : this.taken), expel });
    this.#window = new AnswerWindow(shareOfOne(answers));
  }

  /** The total response bytes that have left the send buffer. */
  get taken(): number {
    return this.#given - this.#connection.unsent;
  }

  /** True if the client is not reading its responses, so no new request should start. */
  get tooMany(): boolean {
    return this.#connection.unsent > MAX_UNSENT_BYTES;
  }

  /**
   * Reserves memory for a response and returns the bytes granted, which may be fewer than requested. Releases
   * the previous reservation first. Pass 0 to only release it.
   *
   * @param force if the pool is full, take the minimum window instead of waiting
   */
  room(wanted: number, atOnce = false): number | Promise<number> {
    this.#reserved = 0;
    if (this.#closed) return 0;
    this.#count();
    if (wanted === 0) return 0;
    const bytes = Math.min(wanted, this.#window.bytes);
    // The first batch is always returned in full, however few bytes were requested.
    const reserved = Math.max(bytes, LEAST_WINDOW_BYTES);
    if (this.#hold.ask(reserved, () => this.#granted?.())) {
      this.#reserved = reserved;
      return bytes;
    }
    if (atOnce) {
      this.#hold.forget();
      this.#hold.take(LEAST_WINDOW_BYTES);
      this.#reserved = LEAST_WINDOW_BYTES;
      return Math.min(wanted, LEAST_WINDOW_BYTES);
    }
    return new Promise((resolve) => {
      this.#granted = () => {
        this.#granted = undefined;
        if (!this.#closed) this.#reserved = reserved;
        resolve(this.#closed ? 0 : bytes);
      };
    });
  }

  send({ chunks, sent }: Answered): void {
    if (this.#closed) {
      sent?.();
      return;
    }
    let bytes = 0;
    for (const chunk of chunks) bytes += chunk.length;
    this.#given += bytes;
    this.#reserved = 0;
    this.#connection.write(
      chunks,
      bytes < LEAST_WINDOW_BYTES / 2 && sent === undefined ? this.#left : this.#whenLeft(bytes, sent),
    );
    this.#count();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#hold.forget();
    this.#hold.give(this.#hold.bytes);
    this.#granted?.();
  }

  readonly #left = (): void => {
    if (!this.#closed) this.#count();
  };

  #whenLeft(bytes: number, sent: (() => void) | undefined): () => void {
    const givenMs = this.#clock.monotonic();
    return () => {
      sent?.();
      this.#window.taken(bytes, this.#clock.monotonic() - givenMs);
      this.#left();
    };
  }
}
