// Level two of validation, as the event loop sees it: sends a batch to worker threads, one time slice after
// another, until it is decoded or exceeds a limit.
//
//   batch --> shared threads, round-robin by connection
//        \--> quarantine thread, if a record of its topic has recently held a thread for too long
//
// Invariants:
// - No schema is parsed and no payload is decoded on the event loop.
// - A limit that makes a record invalid counts CPU time or memory. An overloaded machine causes an error that
//   the producer can retry.

import type { BatchToValidate } from '@moldau/protocol/records/schema-validator';
import type { Clock } from '@moldau/runtime';
import { siblingProgram } from '@moldau/runtime/node/worker-thread';
import type { TypedSource } from '@moldau/schemas/analyzer/analyzer';
import { GuardedWorker, JobLimitError, type WorkerLimits } from '@moldau/schemas/analyzer/guarded-worker';
import { InvalidSchemaError } from '@moldau/schemas/language';
import type { IdScan } from './id-scan.ts';
import type { KnownSchema } from './known-schema.ts';
import type { PayloadJob, PayloadResult } from './payload-jobs.ts';
import type { Violations } from './violations.ts';

const LIMITS: WorkerLimits = {
  maxJobCpuMs: 1000,
  maxHeapMb: 256,
  maxQueuedJobs: 10_000,
  maxQueuedBytes: 64 * 1024 * 1024,
  idleMs: 60_000,
};
export const MAX_BATCH_CPU_MS = 10_000;
/** A job that takes longer than this is far beyond its time slice, and quarantines its topic. */
const QUARANTINE_CPU_MS = 400;
export const QUARANTINE_MS = 5 * 60_000;
const MAX_QUARANTINED_TOPICS = 10_000;
/** Another shared thread is used once each earlier one has this many unfinished jobs. */
const JOBS_PER_THREAD = 4;

export type PayloadWorker = Pick<GuardedWorker<PayloadJob, PayloadResult>, 'run' | 'close'>;

interface Lane {
  readonly worker: PayloadWorker;
  jobs: number;
}

export class PayloadChecker {
  readonly #clock: Clock;
  readonly #shared: readonly Lane[];
  readonly #quarantine: Lane;
  /** The monotonic time at which each topic leaves the quarantine. */
  readonly #quarantinedUntilMs = new Map<string, number>();
  /** The keys of the threads' caches. A key is never reused, unlike a schema id. */
  readonly #keys = new WeakMap<object, number>();
  #nextKey = 0;

  constructor(clock: Clock, threads: number, createWorker: () => PayloadWorker) {
    this.#clock = clock;
    const newLane = (): Lane => ({ worker: createWorker(), jobs: 0 });
    this.#shared = Array.from({ length: threads }, newLane);
    this.#quarantine = newLane();
  }

  /**
   * Decodes the keys or values that have one of the accepted schemas, and adds the invalid ones to
   * `violations`.
   *
   * @param signal stops the work before the next time slice
   * @throws Error if the threads are overloaded or fail
   */
  async check(
    { topic, bytes, owner, rules }: BatchToValidate,
    scanned: IdScan['parts'],
    violations: Violations,
    signal: { readonly aborted: boolean },
  ): Promise<void> {
    const parts = scanned.map(({ part, accepted, latest }) => ({
      part,
      plainId: latest?.type === 'JSON' ? latest.id : undefined,
      keys: new Map([...accepted].map(([schemaId, schema]) => [schemaId, this.#keyOf(schema)])),
    }));
    // Posting a view would copy the whole buffer of its request.
    const batch = new Uint8Array(bytes);
    const progress = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    const reportLimit = (step: number, subject: string, limit: string): void => {
      const { part } = parts[step % parts.length]!;
      const message = `Validating ${subject === 'batch' ? 'the batch' : `the ${part}`} needs more than ${limit}.`;
      const problem = { level: 'payload', reason: 'limit_exceeded', schemaId: undefined, message } as const;
      // The rest of the batch stays unchecked, so a part that only logs must not let the other part pass.
      const rejecting = [{ part }, ...parts].find((other) => rules[other.part]!.payload === 'reject');
      violations.add(rejecting?.part ?? part, Math.floor(step / parts.length), problem);
      this.#startQuarantine(topic);
    };
    let job: PayloadJob = { batch, parts, from: 0, schema: undefined, progress };
    let lane = this.#chooseLane(topic);
    for (let cpuMs = 0; !signal.aborted;) {
      let result: PayloadResult;
      lane.jobs += 1;
      try {
        result = await lane.worker.run(job, { owner, bytes: batch.length });
      } catch (error) {
        if (error instanceof JobLimitError) return reportLimit(progress[0]!, 'record', error.limit);
        throw error;
      } finally {
        lane.jobs -= 1;
      }
      violations.merge(result.violations);
      if (result.cpuMs > QUARANTINE_CPU_MS) {
        this.#startQuarantine(topic);
        lane = this.#quarantine;
      }
      const { next, missing } = result;
      if (next === undefined) return;
      cpuMs += result.cpuMs;
      if (cpuMs > MAX_BATCH_CPU_MS) return reportLimit(next, 'batch', `${MAX_BATCH_CPU_MS} ms of CPU time`);
      const schema = missing === undefined ? undefined : scanned[next % parts.length]!.accepted.get(missing);
      job = { ...job, from: next, schema: schema && { key: this.#keyOf(schema), source: sourceOf(schema) } };
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#shared, this.#quarantine].map(({ worker }) => worker.close()));
  }

  #chooseLane(topic: string): Lane {
    if (this.#clock.monotonic() < (this.#quarantinedUntilMs.get(topic) ?? -Infinity)) return this.#quarantine;
    return (
      this.#shared.find(({ jobs }) => jobs < JOBS_PER_THREAD) ??
      this.#shared.reduce((best, lane) => (lane.jobs < best.jobs ? lane : best))
    );
  }

  #startQuarantine(topic: string): void {
    const topics = this.#quarantinedUntilMs;
    topics.delete(topic);
    if (topics.size >= MAX_QUARANTINED_TOPICS) topics.delete(topics.keys().next().value!);
    topics.set(topic, this.#clock.monotonic() + QUARANTINE_MS);
  }

  #keyOf({ identity }: KnownSchema): number {
    if (!this.#keys.has(identity)) this.#keys.set(identity, this.#nextKey++);
    return this.#keys.get(identity)!;
  }
}

/** The thread starts with the first job. */
export function createPayloadWorker(clock: Clock): PayloadWorker {
  return new GuardedWorker({
    program: siblingProgram(import.meta.url, 'payload-worker'),
    clock,
    limits: LIMITS,
  });
}

function sourceOf(schema: KnownSchema): TypedSource | string {
  try {
    return schema.source();
  } catch (error) {
    if (error instanceof InvalidSchemaError) return error.message;
    throw error;
  }
}
