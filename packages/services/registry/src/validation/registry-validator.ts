// The SchemaValidator that the broker calls for each batch of a topic with validation.
//
//   scan the ids --+-- conclusive -----------------------------+--> decode the payloads, if the topic asks
//        ^         +-- an id is not valid: read the topic, once |
//        |         +-- a record name is unknown: analyze        |
//        +---------------------+
//
// Invariants:
// - An id is reported as invalid only according to a state that was read after the batch arrived. The same
//   holds for plain JSON that the topic rejects.
// - A batch whose ids are all known to be valid waits for nothing, even if the registry is unavailable.
// - Every call settles within TIMEOUT_MS, plus the time of a scan that has begun.

import type {
  BatchToValidate,
  SchemaValidator,
  SchemaVerdict,
} from '@moldau/protocol/records/schema-validator';
import type { Clock } from '@moldau/runtime';
import type { SchemaAnalyzer } from '@moldau/schemas/analyzer/analyzer';
import { IdScan } from './id-scan.ts';
import { PayloadChecker, type PayloadWorker } from './payload-checker.ts';
import { RecordNames } from './record-names.ts';
import { type OpenLog, SchemaReplica } from './schema-replica.ts';

/** Shorter than the default `request.timeout.ms` of producers, so that they receive the cause. */
export const TIMEOUT_MS = 25_000;

const NO_VERDICT: SchemaVerdict = { violations: [] };

export interface RegistryValidatorOptions {
  readonly clock: Clock;
  readonly openLog: OpenLog;
  readonly analyzer: SchemaAnalyzer;
  /** The number of shared threads that decode payloads, at least 1. */
  readonly threads: number;
  readonly createWorker: () => PayloadWorker;
}

export class RegistryValidator implements SchemaValidator {
  readonly #options: RegistryValidatorOptions;
  readonly #replica: SchemaReplica;
  readonly #names: RecordNames;
  readonly #payloads: PayloadChecker;

  constructor(options: RegistryValidatorOptions) {
    const { clock, openLog, analyzer, threads, createWorker } = options;
    this.#options = options;
    this.#replica = new SchemaReplica(openLog, clock);
    this.#names = new RecordNames(analyzer);
    this.#payloads = new PayloadChecker(clock, threads, createWorker);
  }

  validate(batch: BatchToValidate): SchemaVerdict | Promise<SchemaVerdict> {
    const { state } = this.#replica;
    if (state === undefined) return this.#validateLater(batch, undefined);
    const scan = new IdScan(batch, state, this.#names);
    const scanned = batch.scan(scan.visit);
    const finish = (isWellFormed: boolean): SchemaVerdict | Promise<SchemaVerdict> => {
      if (!isWellFormed) return NO_VERDICT;
      const isConclusive = !scan.hasMisses && scan.unnamed.size === 0 && partsToDecode(scan).length === 0;
      return isConclusive ? { violations: scan.violations.list } : this.#validateLater(batch, scan);
    };
    return scanned instanceof Promise ? scanned.then(finish) : finish(scanned);
  }

  async close(): Promise<void> {
    await Promise.all([this.#replica.close(), this.#payloads.close(), this.#options.analyzer.close()]);
  }

  async #validateLater(batch: BatchToValidate, firstScan: IdScan | undefined): Promise<SchemaVerdict> {
    const deadline = new Deadline(this.#options.clock);
    let scan: IdScan | undefined;
    try {
      scan = await this.#checkIds(batch, firstScan, deadline);
      if (scan === undefined) return NO_VERDICT;
      await this.#checkPayloads(batch, scan, deadline);
      if (await this.#isOutdated(scan, deadline)) {
        scan = await this.#checkIds(batch, undefined, deadline);
        if (scan === undefined) return NO_VERDICT;
        await this.#checkPayloads(batch, scan, deadline);
      }
      return { violations: scan.violations.list };
    } catch (error) {
      const cause = (error as Error).message;
      if (scan === undefined) return { violations: [], unavailable: { level: 'id', cause } };
      return { violations: scan.violations.list, unavailable: { level: 'payload', cause } };
    } finally {
      deadline.cancel();
    }
  }

  async #checkPayloads(batch: BatchToValidate, scan: IdScan, deadline: Deadline): Promise<void> {
    const parts = partsToDecode(scan);
    const isRejected = scan.violations.list.some(({ part }) => batch.rules[part]!.id === 'reject');
    if (parts.length > 0 && !isRejected)
      await deadline.race(this.#payloads.check(batch, parts, scan.violations, deadline));
  }

  /** Plain JSON names no version, so it can match one that this process has not read yet. */
  async #isOutdated(scan: IdScan, deadline: Deadline): Promise<boolean> {
    const isPlainRejected = scan.parts.some(
      ({ part, rules, latest }) =>
        latest?.type === 'JSON' &&
        rules.payload === 'reject' &&
        scan.violations.list.some((each) => each.part === part),
    );
    if (!isPlainRejected) return false;
    const state = await deadline.race(this.#replica.sync());
    return state !== scan.state || state.revision !== scan.revision;
  }

  /** Returns a conclusive scan, or undefined if the batch is malformed. */
  async #checkIds(
    batch: BatchToValidate,
    firstScan: IdScan | undefined,
    deadline: Deadline,
  ): Promise<IdScan | undefined> {
    let scan = firstScan;
    let state = scan?.state;
    for (let isSynced = false; ;) {
      if (scan !== undefined && scan.unnamed.size > 0) {
        for (const schema of scan.unnamed) await deadline.race(this.#names.load(schema, batch.topic));
      } else if (scan === undefined || (scan.hasMisses && !isSynced)) {
        state = await deadline.race(this.#replica.sync());
        isSynced = true;
        if (state === scan?.state && state.revision === scan.revision) return scan;
      } else return scan;
      scan = new IdScan(batch, state!, this.#names);
      if (!(await batch.scan(scan.visit))) return undefined;
    }
  }
}

function partsToDecode({ parts }: IdScan): IdScan['parts'] {
  return parts.filter(({ rules, accepted }) => rules.payload !== 'off' && accepted.size > 0);
}

class Deadline {
  aborted = false;
  readonly cancel: () => void;
  readonly #expired = Promise.withResolvers<void>();

  constructor(clock: Clock) {
    const timer = clock.setTimer(TIMEOUT_MS, () => {
      this.aborted = true;
      this.#expired.resolve();
    });
    this.cancel = () => timer.cancel();
  }

  /** Settles like `work`, but rejects once the deadline has passed. */
  async race<T>(work: Promise<T>): Promise<T> {
    await Promise.race([work, this.#expired.promise]);
    if (this.aborted) throw new Error(`validation did not finish within ${TIMEOUT_MS} ms`);
    return await work;
  }
}
