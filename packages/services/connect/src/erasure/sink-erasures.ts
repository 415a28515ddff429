// Carries out the requests of `moldau forget` in the destination of one running sink.
//
//     a request is read ──> the pipelines omit its records from now on
//                       └─> no further request for a moment ──> flush the pipelines ──> erase ──> status
//
// Nothing records which requests are done, apart from the status. A sink that starts, and one that has run
// for an hour, checks all of them. That also covers a crash, a write of a former owner, and a destination
// that was restored.
//
// Invariants:
// - A sink writes nothing before it has read the requests, unless it lacks the permission, which it reports.
// - `status.offset` passes a request only after a round that began when the pipelines knew the request.
// - A failure is in the status and is retried. It stops no delivery.

import { type Kafka, KafkaError, type Logger } from '@moldau/client';
import { hours, minutes, seconds, sleep } from '@moldau/primitives';
import { ERASURES_TOPIC } from '@moldau/protocol';
import { RESTORED_PREFIX } from '@moldau/protocol/reserved-names';
import type { Erasure } from '../api/writer-api.ts';
import { rejectDrill } from '../runtime/cluster-recovery.ts';
import { createClaimant } from '../sink/recovery/claimant.ts';
import type { ErasedKeys } from '../toolkit/erased-keys.ts';
import { asSentence, errorMessage } from '../toolkit/retry.ts';
import { ErasureLog } from './erasure-log.ts';

export interface SinkErasuresOptions {
  readonly kafka: Kafka;
  readonly consumes: (topic: string) => boolean;
  /** Resolves when the destination has every record that the pipelines have taken so far. */
  readonly flush: () => Promise<void>;
  /** See `SinkWriter.erase`. */
  readonly erase: (erasure: Omit<Erasure, 'onProgress' | 'routedTopic'>) => Promise<string | undefined>;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

export interface ErasureStatus {
  /** The requests before this offset are done. */
  readonly offset: number;
  /** The id of the requests' topic. Its offsets start again if someone deletes it. */
  readonly topicId?: string | undefined;
  /** Why the later ones are not. */
  readonly error?: string | undefined;
  /** What stays in the destination, by topic. */
  readonly kept?: Readonly<Record<string, string>> | undefined;
}

const POLL_MS = seconds(5);
/** A script's requests arrive within this time of each other, and then rewrite a file only once. */
const QUIET_MS = seconds(10);
const MAX_DELAY_MS = hours(1);
const RECHECK_MS = hours(1);
const MAX_BACKOFF_MS = seconds(30);
/** The broker audits each read that it denies. */
const DENIED_BACKOFF_MS = minutes(10);

export class SinkErasures {
  readonly #options: SinkErasuresOptions;
  readonly #log: ErasureLog;
  /** The keys of the last complete round, by topic. */
  #applied = new Map<string, ErasedKeys>();
  #done: Omit<ErasureStatus, 'error'> = { offset: 0 };
  #readError: string | undefined;
  #eraseError: string | undefined;
  /** These are monotonic times. */
  #nextReadMs = 0;
  #changedMs = -Infinity;

  constructor(options: SinkErasuresOptions) {
    this.#options = options;
    this.#log = new ErasureLog(options.kafka, options.signal);
  }

  /** Undefined as long as there is nothing to say. */
  get status(): ErasureStatus | undefined {
    const error = this.#readError ?? this.#eraseError;
    return error === undefined && this.#done.offset === 0 ? undefined : { ...this.#done, error };
  }

  get warning(): string | undefined {
    const { skippedCount } = this.#log.requests;
    if (this.#eraseError !== undefined) return `Cannot erase forgotten keys: ${this.#eraseError}`;
    if (skippedCount === 0) return undefined;
    return `${skippedCount} requests in ${ERASURES_TOPIC} are skipped, because they are invalid or too many.`;
  }

  findKeys(topic: string): ErasedKeys | undefined {
    return this.#log.requests.findKeys(topic);
  }

  /** Resolves when the sink may write, or is stopping. */
  async load(onRetry: (reason: string) => void): Promise<void> {
    const { kafka, signal } = this.#options;
    while (!signal.aborted && !(await this.#read())) {
      onRetry(this.#readError!);
      await sleep(kafka.cluster.clock, POLL_MS, signal);
    }
    this.#changedMs = -Infinity;
  }

  /** Resolves once the signal is aborted. */
  async run(): Promise<void> {
    await Promise.all([this.#follow(), this.#work()]);
  }

  async #follow(): Promise<void> {
    const { kafka, signal } = this.#options;
    const { clock } = kafka.cluster;
    while (!signal.aborted) {
      await sleep(clock, Math.max(0, this.#nextReadMs - clock.monotonic()), signal);
      if (!signal.aborted) await this.#read();
    }
  }

  /** Resolves to false if the sink must wait for the requests. */
  async #read(): Promise<boolean> {
    const { clock } = this.#options.kafka.cluster;
    const { requests } = this.#log;
    const { offset } = requests;
    let isDenied = false;
    try {
      await this.#log.refresh();
      this.#readError = undefined;
    } catch (error) {
      isDenied = error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED';
      this.#readError = isDenied
        ? `Give the worker READ on the topic ${ERASURES_TOPIC}.`
        : `Cannot read the topic ${ERASURES_TOPIC}: ${asSentence(errorMessage(error))}`;
    }
    if (this.#log.requests !== requests) this.#done = { offset: 0 };
    if (this.#log.requests.offset !== offset) this.#changedMs = clock.monotonic();
    this.#nextReadMs = clock.monotonic() + (isDenied ? DENIED_BACKOFF_MS : POLL_MS);
    return isDenied || this.#readError === undefined;
  }

  async #work(): Promise<void> {
    const { kafka, logger, signal } = this.#options;
    const { clock } = kafka.cluster;
    let checkedMs = -Infinity;
    let idleMs = clock.monotonic();
    for (let delayMs = 0; ;) {
      await sleep(clock, delayMs, signal);
      if (signal.aborted) return;
      const nowMs = clock.monotonic();
      const isRecheck = nowMs - checkedMs >= RECHECK_MS;
      const isNew = this.#log.requests.offset !== this.#done.offset;
      const isQuiet = nowMs - this.#changedMs >= QUIET_MS || nowMs - idleMs >= MAX_DELAY_MS;
      try {
        if (isNew ? isQuiet : isRecheck) {
          await this.#runRound(isRecheck);
          if (isRecheck) checkedMs = nowMs;
          this.#eraseError = undefined;
        }
        if (!isNew || isQuiet) idleMs = clock.monotonic();
        delayMs = POLL_MS;
      } catch (error) {
        if (signal.aborted) return;
        const reason = asSentence(errorMessage(error));
        if (this.#eraseError === undefined)
          logger.warn({ event: 'sink.erasure_failed', reason }, 'erasure failed, will retry');
        this.#eraseError = reason;
        delayMs = Math.min(Math.max(POLL_MS, 2 * delayMs), MAX_BACKOFF_MS);
      }
    }
  }

  async #runRound(isRecheck: boolean): Promise<void> {
    const { kafka, consumes, flush, erase, signal } = this.#options;
    const { requests } = this.#log;
    const { offset } = requests;
    const topics = requests.topics.flatMap((topic) => [topic, RESTORED_PREFIX + topic]).filter(consumes);
    const current = new Map(topics.map((topic) => [topic, requests.findKeys(topic)!]));
    const changed = [...current].filter(([topic, keys]) => isRecheck || keys !== this.#applied.get(topic));
    const kept = new Map(Object.entries(this.#done.kept ?? {}));
    let cluster: Erasure['cluster'];
    if (changed.length > 0) {
      cluster = createClaimant(kafka, await rejectDrill(kafka, { signal }), signal);
      await flush();
    }
    for (const [topic, keys] of changed) {
      const applied = isRecheck ? undefined : this.#applied.get(topic);
      const due = keys.untilMs.entries().filter(([digest, ms]) => applied?.untilMs.get(digest) !== ms);
      const note = await erase({ topic, keys, due: new Map(due), signal, cluster });
      if (note === undefined) kept.delete(topic);
      else kept.set(topic, note);
    }
    signal.throwIfAborted();
    this.#applied = current;
    if (requests !== this.#log.requests) return;
    this.#done = {
      offset,
      topicId: requests.topicId,
      ...(kept.size > 0 && { kept: Object.fromEntries(kept) }),
    };
  }
}
