// Declares, lists and removes the repeating jobs of a queue. Each is a schedule with the id `repeat:NAME`,
// for the topic of its priority. The scheduler computes its times, so the client's clock does not matter.
//
// Invariants:
// - An unchanged declaration writes nothing. Any other is one transaction, so a crash cannot apply a part.
// - A declaration that replaces an occurrence which is due adds that job itself. The order of the schedule
//   topic decides this, so of the scheduler and any racing declarations, exactly one adds the job.
// - Calls take effect in order, and each reads only what was appended since the previous one.

import { inspect } from 'node:util';
import { Mutex } from '@moldau/primitives';
import { uuidToString } from '@moldau/protocol';
import {
  decodeSchedule,
  encodeSchedule,
  findRepeatError,
  OCCURRENCE_HEADER,
  REPEAT_ID_PREFIX,
  type RepeatRule,
  SCHEDULE_ERROR_HEADER,
  SCHEDULE_TOMBSTONE_RETENTION_MS,
  SCHEDULE_TOPIC_CONFIGS,
  type ScheduleRecord,
  scheduleTopicOf,
} from '@moldau/protocol/records/schedule';
import type { Cluster } from '../cluster/cluster.ts';
import { ensureTopic } from '../cluster/ensure-topic.ts';
import { checkOptions } from '../errors/check-options.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { Producer } from '../producer/producer.ts';
import {
  DeferredPart,
  serializeDeferred,
  serializeHeaders,
  serializeValue,
} from '../producer/record-serialization.ts';
import { resolveSchedule } from '../producer/scheduled-records.ts';
import type { Transaction } from '../producer/transaction/transactional-producer.ts';
import { nextOccurrence } from './next-occurrence.ts';
import { recordsOf, StaleStateError, type StateBatch } from '../service/partition-cursor.ts';
import { StateReader } from '../service/state-reader.ts';
import type { AnyTopic } from '../topic.ts';
import { JOB_RULES, type JobOptions, jobRecord, PRIORITIES, type Priority } from './job-record.ts';
import type { RepeatTransactions } from './repeat-transactions.ts';

const MAX_NAME_BYTES = 256;
/** For one priority of a queue. */
const MAX_REPEATS = 100_000;
const START_TIMEOUT_MS = 30_000;

/** The options of each job. With an `id`, an occurrence does not run while the previous one is unfinished. */
export type RepeatOptions = Omit<JobOptions, 'delay' | 'deliverAt'>;

export type RepeatingJob = {
  readonly name: string;
  readonly rule: RepeatRule;
  readonly priority: Priority;
} & (
  | { readonly state: 'starting' }
  /** `nextAt` is in ms since the Unix epoch. */
  | { readonly state: 'running'; readonly nextAt: number }
  /** The topic has rejected an occurrence. The next `repeat()` starts the job again. */
  | { readonly state: 'failed'; readonly reason: string }
);

interface QueueParts {
  readonly cluster: Cluster;
  readonly producer: Producer;
  readonly transactions: RepeatTransactions;
  topic(priority: Priority): AnyTopic;
  prepare(options: RepeatOptions): Promise<void>;
}

interface Declaration {
  readonly job: RepeatingJob;
  readonly digest: string;
  /** When the broker appended this version, in ms since the Unix epoch. */
  readonly appendedAt: number;
}

/** The repeating jobs of one priority, by name. */
type Declarations = Map<string, Declaration>;

/** What one record of a schedule topic replaces, and when. */
interface Change {
  readonly before: Declaration | undefined;
  readonly appendedAt: number;
}

interface TopicView {
  readonly topicId: string;
  readonly reader: StateReader;
  readonly declarations: Declarations;
}

export class RepeatingJobs {
  readonly #queue: QueueParts;
  readonly #calls = new Mutex();
  readonly #views = new Map<Priority, TopicView>();

  constructor(queue: QueueParts) {
    this.#queue = queue;
  }

  declare(name: string, rule: RepeatRule, value: unknown, options: RepeatOptions): Promise<void> {
    return this.#calls.run(async () => {
      checkName(name);
      const schedule = await this.#toSchedule(rule, value, options);
      const { priority = 'normal' } = options;
      await this.#queue.prepare(options);
      const previous = await this.#findPriorities(name);
      const declarations = await this.#read(priority);
      const current = declarations.get(name);
      if (current === undefined) checkRoom(declarations, MAX_REPEATS);
      const isMoved = previous.some((each) => each !== priority);
      if (isMoved || current?.digest !== digestOf(schedule) || current.job.state === 'failed')
        await this.#replace(name, schedule, priority, previous);
      // Racing declarations can have chosen different priorities. The one that commits last sees them all.
      for (let found; (found = await this.#findPriorities(name)).length > 1;)
        await this.#replace(name, schedule, priority, found);
      await this.#awaitStart(priority, name);
    });
  }

  list(): Promise<RepeatingJob[]> {
    return this.#calls.run(async () => {
      const jobs: RepeatingJob[] = [];
      for (const priority of PRIORITIES)
        for (const { job } of (await this.#read(priority)).values()) jobs.push(job);
      return jobs.sort((a, b) => (a.name < b.name ? -1 : 1));
    });
  }

  remove(name: string): Promise<boolean> {
    return this.#calls.run(async () => {
      checkName(name);
      const priorities = await this.#findPriorities(name);
      for (const priority of priorities)
        await this.#queue.producer.send(this.#scheduleTopic(priority), {
          key: REPEAT_ID_PREFIX + name,
          value: null,
        });
      return priorities.length > 0;
    });
  }

  async #toSchedule(rule: RepeatRule, value: unknown, options: RepeatOptions): Promise<ScheduleRecord> {
    const { clock, random } = this.#queue.cluster;
    const { delay: _delay, deliverAt: _deliverAt, ...rules } = JOB_RULES;
    checkOptions('repeat()', options, rules);
    const fields: Partial<Record<keyof RepeatRule, unknown>> = rule ?? {};
    checkOptions('the rule of repeat()', fields, { cron: true, timeZone: true, every: true });
    const error = findRepeatError(fields);
    if (error !== undefined) throw clientError('INVALID_ARGUMENT', error);
    const first = await nextOccurrence(rule, clock.now());
    if (!first.ok) throw clientError('INVALID_ARGUMENT', first.message);
    const topic = this.#queue.topic(options.priority ?? 'normal');
    const record = jobRecord(value, options);
    const headers = serializeHeaders(topic, record.headers) ?? [];
    let bytes = serializeValue(topic, record);
    while (bytes instanceof DeferredPart) {
      await bytes.notReady.load();
      bytes = serializeDeferred(topic.name, 'value', bytes);
    }
    return {
      due: resolveSchedule(topic.name, { delay: 0 }, headers, random)!.due!,
      key: record.key,
      value: bytes,
      headers,
      repeat: { rule, isStarted: false },
    };
  }

  async #replace(
    name: string,
    schedule: ScheduleRecord,
    priority: Priority,
    previous: readonly Priority[],
  ): Promise<void> {
    const { cluster, transactions } = this.#queue;
    await ensureTopic(cluster, this.#scheduleTopic(priority), SCHEDULE_TOPIC_CONFIGS, START_TIMEOUT_MS);
    await transactions.run(async (tx) => {
      // The old schedules must stop before the new one begins, or both could add an occurrence.
      const removals: Change[] = [];
      for (const each of previous) if (each !== priority) removals.push(await this.#write(tx, each, name));
      const change = await this.#write(tx, priority, name, schedule);
      const times = [...removals, change].map(({ before }) => findDueBy(before, change.appendedAt));
      for (const dueMs of new Set(await Promise.all(times))) {
        if (dueMs === undefined) continue;
        await tx.send(this.#queue.topic(priority).name, {
          key: schedule.key,
          value: schedule.value,
          headers: [...toPairs(schedule.headers), [OCCURRENCE_HEADER, String(dueMs)]],
        });
      }
    });
  }

  /** Without a schedule, it writes a tombstone. */
  async #write(
    tx: Transaction,
    priority: Priority,
    name: string,
    schedule?: ScheduleRecord,
  ): Promise<Change> {
    const topic = this.#scheduleTopic(priority);
    const { value, headers } =
      schedule === undefined ? { value: null, headers: [] } : encodeSchedule(schedule);
    const { offset, timestamp } = await tx.send(topic, {
      key: REPEAT_ID_PREFIX + name,
      value,
      headers: toPairs(headers),
    });
    if (offset < 0 || timestamp < 0)
      throw clientError(
        'INVALID_STATE',
        'the broker has acknowledged a schedule without its offset or time',
        { topic, retriable: true },
      );
    // The transaction is open, so the reader stops exactly before this record.
    return { before: (await this.#read(priority, offset)).get(name), appendedAt: timestamp };
  }

  async #findPriorities(name: string): Promise<Priority[]> {
    const found: Priority[] = [];
    for (const priority of PRIORITIES) if ((await this.#read(priority)).has(name)) found.push(priority);
    return found;
  }

  /** Without this, a job would silently never run on a cluster that has no scheduler. */
  async #awaitStart(priority: Priority, name: string): Promise<void> {
    const { clock } = this.#queue.cluster;
    const topic = this.#queue.topic(priority).name;
    const deadline = clock.monotonic() + START_TIMEOUT_MS;
    for (;;) {
      const job = (await this.#read(priority)).get(name)?.job;
      if (job?.state === 'failed') throw clientError('INVALID_STATE', job.reason, { topic });
      if (job?.state !== 'starting') return;
      if (clock.monotonic() >= deadline)
        throw clientError(
          'TIMED_OUT',
          `the repeating job ${name} is stored, but no scheduler has started it`,
          {
            topic,
            hint: `See "moldau schedules list". Apache Kafka needs a running "moldau scheduler ${topic}".`,
          },
        );
      await this.#views.get(priority)!.reader.poll();
    }
  }

  async #read(priority: Priority, endOffset?: number): Promise<Declarations> {
    const { cluster } = this.#queue;
    const topic = this.#scheduleTopic(priority);
    const id = (await cluster.topics([topic], { allowMissing: true })).get(topic)?.id;
    if (id === undefined) return new Map();
    const previous = this.#views.get(priority);
    const view = previous?.topicId === uuidToString(id) ? previous : this.#openView(priority, id);
    try {
      await (endOffset === undefined
        ? view.reader.readToEnd('high-watermark')
        : view.reader.readTo(0, endOffset));
      this.#views.set(priority, view);
      return view.declarations;
    } catch (error) {
      this.#views.delete(priority);
      if (view === previous && error instanceof StaleStateError) return await this.#read(priority, endOffset);
      throw error;
    }
  }

  #openView(priority: Priority, id: Uint8Array): TopicView {
    const declarations: Declarations = new Map();
    const reader = new StateReader(this.#queue.cluster, {
      topic: this.#scheduleTopic(priority),
      id,
      partitions: [0],
      signal: this.#queue.cluster.closed,
      maxLagMs: SCHEDULE_TOMBSTONE_RETENTION_MS / 2,
      apply: (batch) => applyBatch(declarations, priority, batch),
    });
    return { topicId: uuidToString(id), reader, declarations };
  }

  #scheduleTopic(priority: Priority): string {
    return scheduleTopicOf(this.#queue.topic(priority).name);
  }
}

function applyBatch(declarations: Declarations, priority: Priority, batch: StateBatch): void {
  for (const record of recordsOf(batch)) {
    const id = Buffer.from(record.key ?? []).toString();
    if (!id.startsWith(REPEAT_ID_PREFIX)) continue;
    const name = id.slice(REPEAT_ID_PREFIX.length);
    declarations.delete(name);
    const decoded = record.value && decodeSchedule(record.value, record.headers);
    if (decoded?.ok !== true) continue;
    const { repeat, due } = decoded.schedule;
    if (repeat === undefined) continue;
    // Concurrent declarations can exceed the limit, and it must remain possible to remove them.
    checkRoom(declarations, 2 * MAX_REPEATS);
    const error = record.headers.find(({ key }) => key === SCHEDULE_ERROR_HEADER);
    let job: RepeatingJob = { name, rule: repeat.rule, priority, state: 'starting' };
    if (error !== undefined)
      job = { ...job, state: 'failed', reason: Buffer.from(error.value ?? []).toString() };
    else if (repeat.isStarted && 'atMs' in due) job = { ...job, state: 'running', nextAt: due.atMs };
    declarations.set(name, { job, digest: digestOf(decoded.schedule), appendedAt: record.timestamp });
  }
}

/** Returns the time of the next occurrence, unless it is after `limitMs`. */
async function findDueBy(declaration: Declaration | undefined, limitMs: number): Promise<number | undefined> {
  if (declaration === undefined || declaration.job.state === 'failed') return undefined;
  const { job, appendedAt } = declaration;
  if (job.state === 'running') return job.nextAt <= limitMs ? job.nextAt : undefined;
  const first = await nextOccurrence(job.rule, appendedAt);
  return first.ok && first.atMs <= limitMs ? first.atMs : undefined;
}

function toPairs(headers: ScheduleRecord['headers']): (readonly [string, Uint8Array | null])[] {
  return headers.map(({ key, value }) => [key, value]);
}

function checkRoom({ size }: Declarations, limit: number): void {
  if (size < limit) return;
  throw clientError('INVALID_STATE', `a priority can have at most ${MAX_REPEATS} repeating jobs`, {
    hint: 'Remove some with "moldau schedules cancel", or use another queue.',
  });
}

/** Covers everything that the scheduler does not change. */
function digestOf(schedule: ScheduleRecord): string {
  const repeat = { rule: schedule.repeat!.rule, isStarted: false };
  const { value, headers } = encodeSchedule({ ...schedule, due: { delayMs: 0 }, repeat });
  const pairs = headers.map((each) => [each.key, each.value && Buffer.from(each.value).toString('base64')]);
  // Importing the client must not load node:crypto.
  const { createHash } = process.getBuiltinModule('node:crypto');
  return createHash('sha256').update(JSON.stringify(pairs)).update(value).digest('base64');
}

function checkName(name: string): void {
  if (
    typeof name === 'string' &&
    name !== '' &&
    name.isWellFormed() &&
    Buffer.byteLength(name) <= MAX_NAME_BYTES
  )
    return;
  const got = inspect(name, { maxStringLength: 100 });
  throw clientError(
    'INVALID_ARGUMENT',
    `a repeating job needs a name of 1 to ${MAX_NAME_BYTES} bytes, got ${got}`,
  );
}
