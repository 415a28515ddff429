// Declares, lists and removes the repeating jobs of a queue. Each is a schedule with the id `repeat:NAME`,
// for the topic of its priority. The scheduler computes its times, so the client's clock does not matter.
//
// Invariants:
// - An unchanged declaration writes nothing.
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
import { nextOccurrence } from '../service/next-occurrence.ts';
import { recordsOf, StaleStateError, type StateBatch } from '../service/partition-cursor.ts';
import { StateReader } from '../service/state-reader.ts';
import type { AnyTopic } from '../topic.ts';
import { JOB_RULES, type JobOptions, jobRecord, PRIORITIES, type Priority } from './job-record.ts';

const ID_PREFIX = 'repeat:';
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
  topic(priority: Priority): AnyTopic;
  prepare(options: RepeatOptions): Promise<void>;
}

interface Declaration {
  readonly job: RepeatingJob;
  readonly digest: string;
  /** When the broker appended this version, in ms since the Unix epoch. */
  readonly appendedAt: number;
  /** Since when the name has had this priority. */
  readonly declaredAt: number;
}

/** The repeating jobs of one priority, by name. */
type Declarations = Map<string, Declaration>;

/** What one record of a schedule topic has done. */
interface Change {
  readonly before: Declaration | undefined;
  readonly after: Declaration | undefined;
}

type ChangeListener = (offset: number, change: Change) => void;

interface TopicView {
  readonly topicId: string;
  readonly reader: StateReader;
  readonly declarations: Declarations;
}

export class RepeatingJobs {
  readonly #queue: QueueParts;
  readonly #calls = new Mutex();
  readonly #views = new Map<Priority, TopicView>();
  #onChange: ChangeListener | undefined;

  constructor(queue: QueueParts) {
    this.#queue = queue;
  }

  declare(name: string, rule: RepeatRule, value: unknown, options: RepeatOptions): Promise<void> {
    return this.#calls.run(async () => {
      const id = toScheduleId(name);
      const schedule = await this.#toSchedule(rule, value, options);
      const { priority = 'normal' } = options;
      await this.#queue.prepare(options);
      const moved = await this.#removeFrom(
        PRIORITIES.filter((each) => each !== priority),
        name,
      );
      const declarations = await this.#read(priority);
      const current = declarations.get(name);
      if (current === undefined) checkRoom(declarations, MAX_REPEATS);
      const isChanged = current?.digest !== digestOf(schedule) || current.job.state === 'failed';
      const change = isChanged
        ? await this.#write(priority, id, schedule)
        : { before: undefined, after: current };
      for (const dueMs of await findReplacedOccurrences(change, moved))
        await this.#addOccurrence(priority, schedule, dueMs);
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
    return this.#calls.run(async () => (await this.#removeFrom(PRIORITIES, name)).length > 0);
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

  /** Without a schedule, it writes a tombstone. */
  async #write(priority: Priority, id: string, schedule?: ScheduleRecord): Promise<Change> {
    const { cluster, producer } = this.#queue;
    const topic = this.#scheduleTopic(priority);
    await ensureTopic(cluster, topic, SCHEDULE_TOPIC_CONFIGS, START_TIMEOUT_MS);
    const { value, headers } =
      schedule === undefined ? { value: null, headers: [] } : encodeSchedule(schedule);
    const stored = await producer.send(topic, { key: id, value, headers: toPairs(headers) });
    let own: Change = { before: undefined, after: undefined };
    this.#onChange = (offset, change) => {
      if (offset === stored.offset) own = change;
    };
    await this.#read(priority).finally(() => (this.#onChange = undefined));
    return own;
  }

  async #addOccurrence(
    priority: Priority,
    { key, value, headers }: ScheduleRecord,
    dueMs: number,
  ): Promise<void> {
    await this.#queue.producer.send(this.#queue.topic(priority).name, {
      key,
      value,
      headers: [...toPairs(headers), [OCCURRENCE_HEADER, String(dueMs)]],
    });
  }

  async #removeFrom(priorities: readonly Priority[], name: string): Promise<Change[]> {
    const id = toScheduleId(name);
    const removals: Change[] = [];
    for (const priority of priorities) {
      if (!(await this.#read(priority)).has(name)) continue;
      removals.push(await this.#write(priority, id));
    }
    return removals;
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

  async #read(priority: Priority): Promise<Declarations> {
    const { cluster } = this.#queue;
    const topic = this.#scheduleTopic(priority);
    const id = (await cluster.topics([topic], { allowMissing: true })).get(topic)?.id;
    if (id === undefined) return new Map();
    const previous = this.#views.get(priority);
    const view = previous?.topicId === uuidToString(id) ? previous : this.#openView(priority, id);
    try {
      await view.reader.readToEnd('high-watermark');
      this.#views.set(priority, view);
      return view.declarations;
    } catch (error) {
      this.#views.delete(priority);
      if (view === previous && error instanceof StaleStateError) return await this.#read(priority);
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
      apply: (batch) => applyBatch(declarations, priority, batch, this.#onChange),
    });
    return { topicId: uuidToString(id), reader, declarations };
  }

  #scheduleTopic(priority: Priority): string {
    return scheduleTopicOf(this.#queue.topic(priority).name);
  }
}

function applyBatch(
  declarations: Declarations,
  priority: Priority,
  batch: StateBatch,
  onChange: ChangeListener | undefined,
): void {
  for (const record of recordsOf(batch)) {
    const id = Buffer.from(record.key ?? []).toString();
    if (!id.startsWith(ID_PREFIX)) continue;
    const name = id.slice(ID_PREFIX.length);
    const before = declarations.get(name);
    declarations.delete(name);
    if (!record.hasValue) onChange?.(record.offset, { before, after: undefined });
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
    const appendedAt = record.timestamp;
    const declaredAt = before?.declaredAt ?? appendedAt;
    const after = { job, digest: digestOf(decoded.schedule), appendedAt, declaredAt };
    declarations.set(name, after);
    onChange?.(record.offset, { before, after });
  }
}

/**
 * Returns the times of the occurrences that neither the new declaration nor those before it will add.
 *
 * @param moved the removals from the other priorities
 */
async function findReplacedOccurrences(
  { before, after }: Change,
  moved: readonly Change[],
): Promise<number[]> {
  if (after === undefined) return [];
  const times = await Promise.all([
    ...moved.map((removal) => findDueBy(removal.before, after.declaredAt)),
    findDueBy(before, after.appendedAt),
  ]);
  return times.filter((dueMs) => dueMs !== undefined);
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

function toScheduleId(name: string): string {
  if (
    typeof name === 'string' &&
    name !== '' &&
    name.isWellFormed() &&
    Buffer.byteLength(name) <= MAX_NAME_BYTES
  )
    return ID_PREFIX + name;
  const got = inspect(name, { maxStringLength: 100 });
  throw clientError(
    'INVALID_ARGUMENT',
    `a repeating job needs a name of 1 to ${MAX_NAME_BYTES} bytes, got ${got}`,
  );
}
