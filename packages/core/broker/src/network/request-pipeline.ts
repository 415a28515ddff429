// Orders one connection's requests and responses. Kafka guarantees that responses arrive in request order,
// and that each request sees the effects of earlier ones.
//
// A request starts when all earlier ones have completed, except that consecutive Produce requests overlap:
//
//   running:  [ produce 2 ][ produce 3 ]
//   queued:   [ metadata 4 ][ produce 5 ]
//
// Overlapping Produce requests are appended in order and committed together. Their responses are sent in one
// socket write, because a socket write costs more than all the other processing of a small request.
//
// A client can send a thousand small requests in a burst. So that it does not delay other connections, the
// pipeline yields if necessary before each request of the burst, or after PRODUCES_PER_STEP Produce requests.
// This module does no I/O. Frames enter through `receive`, and responses leave through `send`.
// Invariants:
// - Every request completes exactly once, with a response or (for acks=0) without one.
// - A request's memory is released exactly once.

import { ApiKey } from '@moldau/protocol';
import type { PooledBuffer } from '../storage/buffer-pool.ts';
import { LENGTH_SIZE } from './frame-reader.ts';

const API_KEY_SIZE = 2;
/** Far more than the five requests that an idempotent producer has in flight, so that it never waits. */
const PRODUCES_PER_STEP = 32;

/** A request frame and its pooled buffer, if any. The buffer is released when the request finishes. */
export interface ReceivedFrame {
  readonly frame: Buffer;
  readonly memory: PooledBuffer | undefined;
}

/** An encoded response, with an optional callback to run once it has been sent. */
export interface EncodedResponse {
  readonly chunks: readonly Uint8Array[];
  readonly onSent: (() => void) | undefined;
}

interface InFlightRequest {
  readonly received: ReceivedFrame;
  readonly isProduce: boolean;
  done: boolean;
  response: EncodedResponse | undefined;
}

export interface PipelineEffects {
  /** Returns undefined if the next request may start now, else a promise that resolves when it may. */
  yieldIfNeeded(): Promise<void> | undefined;
  /**
   * Starts a request. `respond` must be called exactly once, with undefined if the client expects no
   * response.
   */
  start(received: ReceivedFrame, respond: (response: EncodedResponse | undefined) => void): void;
  send(response: EncodedResponse): void;
  /** Runs the callback after the current task and before any I/O. */
  defer(callback: () => void): void;
  /** Called when a request has finished and its frame's memory is free. */
  finished(frameBytes: number): void;
}

export class RequestPipeline {
  readonly #effects: PipelineEffects;
  readonly #queued: ReceivedFrame[] = [];
  readonly #running: InFlightRequest[] = [];
  #paused = false;
  /** True if the next request may start without yielding. */
  #skipYield = true;
  /** The number of Produce requests that have started since the last socket read or check for a yield. */
  #producesInStep = 0;
  /** The size of the last socket read. */
  #readBytes = 0;
  #closed = false;
  #pumping = false;
  #flushScheduled = false;

  constructor(effects: PipelineEffects) {
    this.#effects = effects;
  }

  /** The number of queued and running requests. */
  get depth(): number {
    return this.#queued.length + this.#running.length;
  }

  /** True while Produce requests are running. */
  get isProducing(): boolean {
    return this.#running[0]?.isProduce === true;
  }

  /** Called for each socket read, before its frames are received. */
  onData(readBytes: number): void {
    this.#readBytes = readBytes;
    this.#producesInStep = 0;
  }

  receive(received: ReceivedFrame): void {
    // The pipeline is closed, so drop the frame. This happens if an earlier request in the same socket read
    // closed the connection.
    if (this.#closed) return this.#finish(received);
    // A client that sends one request at a time never waits for the scheduler.
    if (this.depth === 0) this.#skipYield = LENGTH_SIZE + received.frame.length >= this.#readBytes;
    this.#queued.push(received);
    this.#pump();
  }

  /**
   * Pauses or resumes the pipeline, for backpressure or throttling. While it is paused, no new request
   * starts.
   */
  setPaused(paused: boolean): void {
    this.#paused = paused;
    if (!paused) this.#pump();
  }

  /** Drops queued requests and the responses of running ones. */
  close(): void {
    this.#closed = true;
    for (const received of this.#queued.splice(0)) this.#finish(received);
  }

  #pump(): void {
    if (this.#pumping) return;
    this.#pumping = true;
    while (!this.#closed && !this.#paused && this.#mayStart()) {
      const next = this.#queued[0] as ReceivedFrame;
      const yielded = this.#beginsStep(next) ? this.#effects.yieldIfNeeded() : undefined;
      this.#skipYield = false;
      if (yielded !== undefined) return void yielded.then(() => this.#resume());
      this.#queued.shift();
      this.#start(next);
    }
    this.#pumping = false;
  }

  /** Returns true if the pipeline may have to yield before this request. Counts a Produce request. */
  #beginsStep({ frame }: ReceivedFrame): boolean {
    if (!isProduce(frame)) return !this.#skipYield;
    if (this.#producesInStep++ < PRODUCES_PER_STEP) return false;
    this.#producesInStep = 0;
    return true;
  }

  #resume(): void {
    this.#pumping = false;
    this.#skipYield = true;
    this.#pump();
  }

  #mayStart(): boolean {
    const next = this.#queued[0];
    if (next === undefined) return false;
    const last = this.#running.at(-1);
    return last === undefined || (isProduce(next.frame) && last.isProduce);
  }

  #start(received: ReceivedFrame): void {
    const request: InFlightRequest = {
      received,
      isProduce: isProduce(received.frame),
      done: false,
      response: undefined,
    };
    this.#running.push(request);
    this.#effects.start(received, (response) => this.#complete(request, response));
  }

  #complete(request: InFlightRequest, response: EncodedResponse | undefined): void {
    if (request.done) return;
    request.done = true;
    request.response = response;
    if (this.#running.at(-1)!.done) this.#sendCompleted();
    else if (!this.#flushScheduled) {
      this.#flushScheduled = true;
      this.#effects.defer(() => {
        this.#flushScheduled = false;
        this.#sendCompleted();
      });
    }
  }

  #sendCompleted(): void {
    const firstPending = this.#running.findIndex(({ done }) => !done);
    const completed = this.#running.splice(0, firstPending === -1 ? this.#running.length : firstPending);
    const responses: EncodedResponse[] = [];
    for (const { response } of completed) if (response !== undefined) responses.push(response);
    if (this.#closed) concatResponses(responses).onSent?.();
    else if (responses.length > 0) this.#effects.send(concatResponses(responses));
    for (const { received } of completed) this.#finish(received);
    this.#pump();
  }

  #finish(received: ReceivedFrame): void {
    received.memory?.release();
    this.#effects.finished(received.frame.length);
  }
}

function concatResponses(responses: readonly EncodedResponse[]): EncodedResponse {
  if (responses.length === 1) return responses[0]!;
  return {
    chunks: responses.flatMap(({ chunks }) => chunks),
    onSent: () => {
      for (const { onSent } of responses) onSent?.();
    },
  };
}

export function isProduce(frame: Buffer): boolean {
  return frame.length >= API_KEY_SIZE && frame.readInt16BE(0) === ApiKey.Produce;
}
