// Receives the messages of a logical replication slot, and reports the position that Kafka has committed
// (https://www.postgresql.org/docs/current/protocol-replication.html).
//
// Invariants:
// - The server learns only positions that were passed to `confirm`. Nothing is confirmed on a timer.
// - The socket is paused while MAX_BUFFERED_BYTES are waiting, so the server holds back a large transaction.
// - A failure is reported before any buffered message.

import type { TextDecoder } from 'node:util';
import { RetriableError } from '@moldau/connect/toolkit';
import { Fifo } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import type { Submittable } from 'pg';
import { quoteIdentifier } from '../../database/postgres-database.ts';
import { type Connection, quoteLiteral } from './connection.ts';
import { decodeMessage, formatLsn, type Message, POSTGRES_EPOCH_MICROS } from './pgoutput.ts';

const MAX_BUFFERED_BYTES = 2 * 1024 * 1024;
/** Each status asks for a reply, which keeps both sides from timing out and reports the server's position. */
const STATUS_INTERVAL_MS = 1000;
/** The server can be silent for long while it decodes a large transaction. */
const MAX_SILENCE_MS = 300_000;
const MAX_LOOK_AHEAD_MS = 1000;

export interface StreamOptions {
  readonly slot: string;
  readonly publication: string;
  /** The server skips the transactions that commit before this LSN. */
  readonly startLsn: number;
  readonly includesMessages: boolean;
  /** See `decodeMessage`. */
  readonly codePage: TextDecoder | undefined;
}

export class ReplicationStream implements Disposable {
  /** Resolves when the server has started to stream, and rejects if it refuses to. */
  readonly started: Promise<void>;
  /** The size of the messages that `take` has returned. */
  takenBytes = 0;
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #queue = new Fifo<{ readonly message: Message; readonly size: number }>();
  readonly #starting = Promise.withResolvers<void>();
  #bufferedBytes = 0;
  #isPaused = false;
  #silentIntervals = 0;
  #confirmedLsn = 0;
  /** Every transaction that commits before it has been received. */
  #receivedLsn = 0;
  #failure: Error | undefined;
  #timer: Timer | undefined;
  #wake: (() => void) | undefined;

  constructor(connection: Connection, clock: Clock, options: StreamOptions) {
    this.#connection = connection;
    this.#clock = clock;
    this.started = this.#starting.promise;
    const publication = quoteLiteral(quoteIdentifier(options.publication));
    const text =
      `START_REPLICATION SLOT ${quoteIdentifier(options.slot)} LOGICAL ${formatLsn(options.startLsn)} ` +
      `(proto_version '1', publication_names ${publication}, messages '${options.includesMessages}')`;
    const onEnd = (): void =>
      this.fail(new RetriableError(`PostgreSQL at ${connection.address} has ended the replication stream.`));
    connection.wire.once('replicationStart', () => {
      this.#starting.resolve();
      this.#tick();
    });
    connection.submit({
      submit: (wire) => wire.query(text),
      handleCopyData: ({ chunk }: { chunk: Buffer }) => this.#receive(chunk, options),
      handleError: (error: unknown) => this.fail(connection.classify(error)),
      handleCommandComplete: onEnd,
      handleReadyForQuery: onEnd,
    } as Submittable);
  }

  get hasMessages(): boolean {
    return this.#bufferedBytes > 0;
  }

  /**
   * Returns the next buffered message, if there is one.
   *
   * @throws the stream's failure
   */
  take(): Message | undefined {
    this.throwIfFailed();
    const next = this.#queue.shift();
    if (next === undefined) return undefined;
    this.#bufferedBytes -= next.size;
    this.takenBytes += next.size;
    if (this.#isPaused && this.#bufferedBytes < MAX_BUFFERED_BYTES / 2) {
      this.#isPaused = false;
      this.#connection.wire.stream.resume();
    }
    return next.message;
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Resolves when there is a message or a failure, after a call of `wake`, or after about a second. */
  async wait(): Promise<void> {
    if (!this.hasMessages && this.#failure === undefined)
      await new Promise<void>((resolve) => (this.#wake = resolve));
  }

  /** Returns the messages up to a position without taking them, unless they are too many or too slow. */
  async lookAhead(lsn: number): Promise<readonly Message[] | undefined> {
    const endMs = this.#clock.monotonic() + MAX_LOOK_AHEAD_MS;
    while (this.#receivedLsn < lsn) {
      if (this.#isPaused || this.#failure !== undefined || this.#clock.monotonic() >= endMs) return undefined;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    return this.#queue.toArray().map(({ message }) => message);
  }

  wake(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  /** Lets the server discard the WAL of the transactions that commit before `lsn`. */
  confirm(lsn: number): void {
    if (lsn <= this.#confirmedLsn) return;
    this.#confirmedLsn = lsn;
    this.#sendStatus();
  }

  /** Ends the stream. It releases the slot at once, so a server that is shutting down need not wait. */
  fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#timer?.cancel();
    this.#starting.reject(error);
    this.#connection.close();
    this.wake();
  }

  [Symbol.dispose](): void {
    this.fail(new RetriableError('The replication stream was closed.'));
  }

  #receive(chunk: Buffer, { codePage }: StreamOptions): void {
    this.#silentIntervals = 0;
    try {
      const message = decodeMessage(chunk, codePage);
      if (message === undefined) return;
      this.#queue.push({ message, size: chunk.length });
      if (message.kind === 'commit' || message.kind === 'keepalive')
        this.#receivedLsn = Math.max(this.#receivedLsn, message.lsn);
    } catch (error) {
      return this.fail(error as Error);
    }
    this.#bufferedBytes += chunk.length;
    if (!this.#isPaused && this.#bufferedBytes >= MAX_BUFFERED_BYTES) {
      this.#isPaused = true;
      this.#connection.wire.stream.pause();
    }
    this.wake();
  }

  #tick(): void {
    if (!this.#isPaused && ++this.#silentIntervals * STATUS_INTERVAL_MS > MAX_SILENCE_MS)
      return this.fail(
        new RetriableError(
          `PostgreSQL at ${this.#connection.address} has sent nothing for ${MAX_SILENCE_MS / 1000} s.`,
        ),
      );
    this.#sendStatus();
    this.#timer = this.#clock.setTimer(STATUS_INTERVAL_MS, () => this.#tick());
    this.wake();
  }

  #sendStatus(): void {
    if (this.#failure !== undefined) return;
    const status = Buffer.alloc(34, 'r');
    // The written, the flushed and the applied position.
    for (const at of [1, 9, 17]) status.writeBigUInt64BE(BigInt(this.#confirmedLsn), at);
    status.writeBigInt64BE(BigInt(Math.floor(this.#clock.now()) * 1000 - POSTGRES_EPOCH_MICROS), 25);
    status[33] = Number(!this.#isPaused);
    (this.#connection.wire as unknown as { sendCopyFromChunk(chunk: Buffer): void }).sendCopyFromChunk(
      status,
    );
  }
}
