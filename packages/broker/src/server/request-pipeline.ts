// Orders one connection's requests and responses. Kafka guarantees that responses arrive in request order,
// and that each request sees the effects of earlier ones.
//
//   queued:   [ produce 4 ][ metadata 5 ]   a request starts when all earlier ones have completed,
//   running:  [ produce 2 ][ produce 3 ]    except that consecutive Produce requests overlap
//
// Overlapping Produce requests are appended in order and committed together. Their responses are sent in one
// write, because a write costs more than the rest of a small request.
//
// A client may send a thousand small requests in a burst. The first starts immediately. The others, except
// Produce requests, are time-sliced so that they do not delay other connections.
//
// This module does no I/O. Frames enter through `receive`, and responses leave through `send`.
//
// Invariants:
// - Every request completes exactly once, with a response or (for acks=0) without one.
// - A request's memory is released exactly once.

import { ApiKey } from '@moldau/protocol';
import type { BatchMemory } from '../log/batch-memory.ts';

const API_KEY_SIZE = 2;

/** A request frame and its pooled buffer, if any. The buffer is released when the request finishes. */
export interface Received {
  readonly frame: Buffer;
  readonly memory: BatchMemory | undefined;
}

/** An encoded response, with an optional callback to run once it has been sent. */
export interface Answered {
  readonly chunks: readonly Uint8Array[];
  readonly sent: (() => void) | undefined;
}

interface Slot {
  readonly received: Received;
  readonly produce: boolean;
  done: boolean;
  answer: Answered | undefined;
}

export interface PipelineEffects {
  /** Returns undefined if the next request may start now, else a promise that resolves when it may. */
  pause(): Promise<void> | undefined;
  /**
   * Starts a request. `respond` must be called exactly once, with undefined if the client expects no
   * response.
   */
  start(received: Received, answer: (answered: Answered | undefined) => void): void;
  send(answered: Answered): void;
  /** Runs the callback after the current task and before any I/O. */
  soon(callback: () => void): void;
  /** Called when a request has finished and its frame's memory is free. */
  finished(frameBytes: number): void;
}

export class RequestPipeline {
  readonly #effects: PipelineEffects;
  readonly #waiting: Received[] = [];
  readonly #running: Slot[] = [];
  #held = false;
  /** True if the next request may start without yielding. */
  #atOnce = true;
  #closed = false;
  #pumping = false;
  #gathering = false;

  constructor(effects: PipelineEffects) {
    this.#effects = effects;
  }

  /** The number of queued and running requests. */
  get depth(): number {
    return this.#waiting.length + this.#running.length;
  }

  /** True while Produce requests are running. */
  get produces(): boolean {
    return this.#running[0]?.produce === true;
  }

  /**
   * Called when bytes arrive. Ensures that a client with one request in flight never waits for the scheduler.
   */
  begin(): void {
    if (this.depth === 0) this.#atOnce = true;
  }

  receive(received: Received): void {
    // The frame arrived in the same chunk as a request that closed the connection.
    if (this.#closed) return this.#finish(received);
    this.#waiting.push(received);
    this.#pump();
  }

  /** While paused, no new request starts. Used for backpressure and throttling. */
  hold(held: boolean): void {
    this.#held = held;
    if (!held) this.#pump();
  }

  /** Drops queued requests and the responses of running ones. */
  close(): void {
    this.#closed = true;
    for (const received of this.#waiting.splice(0)) this.#finish(received);
  }

  #pump(): void {
    if (this.#pumping) return;
    this.#pumping = true;
    while (!this.#closed && !this.#held && this.#mayStart()) {
      const next = this.#waiting[0] as Received;
      const pause = this.#atOnce || isProduce(next.frame) ? undefined : this.#effects.pause();
      this.#atOnce = false;
      if (pause !== undefined) return void pause.then(() => this.#goOn());
      this.#waiting.shift();
      this.#start(next);
    }
    this.#pumping = false;
  }

  #goOn(): void {
    this.#pumping = false;
    this.#atOnce = true;
    this.#pump();
  }

  #mayStart(): boolean {
    const next = this.#waiting[0];
    if (next === undefined) return false;
    const last = this.#running.at(-1);
    return last === undefined || (isProduce(next.frame) && last.produce);
  }

  #start(received: Received): void {
    const slot: Slot = { received, produce: isProduce(received.frame), done: false, answer: undefined };
    this.#running.push(slot);
    this.#effects.start(received, (answered) => this.#answered(slot, answered));
  }

  #answered(slot: Slot, answered: Answered | undefined): void {
    if (slot.done) return;
    slot.done = true;
    slot.answer = answered;
    if (this.#running.at(-1)!.done) this.#sendWhatIsDone();
    else if (!this.#gathering) {
      this.#gathering = true;
      this.#effects.soon(() => {
        this.#gathering = false;
        this.#sendWhatIsDone();
      });
    }
  }

  #sendWhatIsDone(): void {
    const open = this.#running.findIndex(({ done }) => !done);
    const slots = this.#running.splice(0, open === -1 ? this.#running.length : open);
    const answers: Answered[] = [];
    for (const { answer } of slots) if (answer !== undefined) answers.push(answer);
    if (this.#closed) joined(answers).sent?.();
    else if (answers.length > 0) this.#effects.send(joined(answers));
    for (const { received } of slots) this.#finish(received);
    this.#pump();
  }

  #finish(received: Received): void {
    received.memory?.release();
    this.#effects.finished(received.frame.length);
  }
}

function joined(answers: readonly Answered[]): Answered {
  if (answers.length === 1) return answers[0]!;
  return {
    chunks: answers.flatMap(({ chunks }) => chunks),
    sent: () => {
      for (const { sent } of answers) sent?.();
    },
  };
}

export function isProduce(frame: Buffer): boolean {
  return frame.length >= API_KEY_SIZE && frame.readInt16BE(0) === ApiKey.Produce;
}
