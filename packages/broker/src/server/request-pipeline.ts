// The order of one connection's requests and answers. Kafka promises a client that answers come in the order of its requests and
// that a request sees the effects of those before it.
//
//   waiting:  [ produce 4 ][ metadata 5 ]          a request starts when all before it are answered ...
//   running:  [ produce 2 ][ produce 3 ]           ... but produce requests overlap: appended in order, committed together
//   answers:  leave strictly from the front        those of one commit together: a write costs more than the rest of a small request
//
// A client may send a thousand small requests at once. Produce requests apart, only the first of them starts at once; the others take turns with those of
// other connections, so that nobody who asks one thing waits for them.
//
// Logic only: frames come in by `receive`, answers go out by `send`.
//
// Must stay true: every frame is answered, or counted as unanswered (acks=0), exactly once; bytes are given back exactly once.

import { ApiKey } from '@moldau/protocol';
import type { BatchMemory } from '../log/batch-memory.ts';

const API_KEY_SIZE = 2;

/** A request and the memory it lies in, which is let go of when the request is done with. */
export interface Received {
  readonly frame: Buffer;
  readonly memory: BatchMemory | undefined;
}

/** What leaves: the bytes, and what to do when they have left. */
export interface Answered {
  readonly chunks: readonly Uint8Array[];
  readonly sent: (() => void) | undefined;
}

/** One running request. */
interface Slot {
  readonly received: Received;
  readonly produce: boolean;
  done: boolean;
  answer: Answered | undefined;
}

export interface PipelineEffects {
  /** Undefined: the next request may start. Else when it resolves. */
  pause(): Promise<void> | undefined;
  /** Starts the request; `answer` is to be called exactly once, with undefined when the client expects none. */
  start(received: Received, answer: (answered: Answered | undefined) => void): void;
  send(answered: Answered): void;
  /** Calls back after what is being done now, before any I/O. */
  soon(callback: () => void): void;
  /** A request has left: its frame's bytes are free again. */
  finished(frameBytes: number): void;
}

export class RequestPipeline {
  readonly #effects: PipelineEffects;
  readonly #waiting: Received[] = [];
  readonly #running: Slot[] = [];
  #held = false;
  /** The next request need not wait for its turn. */
  #atOnce = true;
  #closed = false;
  #pumping = false;
  #gathering = false;

  constructor(effects: PipelineEffects) {
    this.#effects = effects;
  }

  /** Requests received and not answered. */
  get depth(): number {
    return this.#waiting.length + this.#running.length;
  }

  /** Produce requests are worked on: the broker is to finish them. */
  get produces(): boolean {
    return this.#running[0]?.produce === true;
  }

  /** Bytes have come: whoever sends one request at a time never waits for a turn. */
  begin(): void {
    if (this.depth === 0) this.#atOnce = true;
  }

  receive(received: Received): void {
    // It came in one piece with a request that has ended the connection.
    if (this.#closed) return this.#finish(received);
    this.#waiting.push(received);
    this.#pump();
  }

  /** While held (the peer does not read its answers), nothing new starts. */
  hold(held: boolean): void {
    this.#held = held;
    if (!held) this.#pump();
  }

  /** The connection is gone: waiting requests are dropped, answers of running ones too. */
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

/** Whether the frame is a produce request. */
export function isProduce(frame: Buffer): boolean {
  return frame.length >= API_KEY_SIZE && frame.readInt16BE(0) === ApiKey.Produce;
}
