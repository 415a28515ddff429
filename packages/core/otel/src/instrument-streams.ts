// Reports the status of a @moldau/streams application as OpenTelemetry metrics. The status is read once for
// each collection, so processing a record costs nothing.

import { checkOptions } from '@moldau/primitives';
import { type Attributes, type BatchObservableCallback, metrics, type Observable } from '@opentelemetry/api';
import * as conventions from './conventions.ts';
import { type InstrumentationOptions, NAME, VERSION } from './instrumentation.ts';

/** The name, unit and description of the metric for each of `status.counters`. */
const COUNTERS = {
  processed: ['records.processed', '{record}', 'Input records, including those of repartition topics.'],
  late: ['records.late', '{record}', 'Records that missed a window because it had closed.'],
  dropped: ['records.dropped', '{record}', 'Records ignored for a null key or value, or as redriven copies.'],
  incomplete: ['records.incomplete', '{record}', 'Change events that left a placeholder in their row.'],
  joinMisses: ['records.unmatched', '{record}', 'Records that found no row in an inner join with a table.'],
  unsorted: [
    'records.unsorted',
    '{record}',
    'Records and rows that came after their turn, so that a result depends on timing.',
  ],
  failed: ['records.failed', '{record}', 'Records that were skipped or sent to the dead-letter topic.'],
  restored: ['records.restored', '{record}', 'Records that were read from changelogs and global tables.'],
  commits: ['commits', '{commit}', 'Transactions that were committed.'],
  failedCommits: ['commits.failed', '{commit}', 'Transactions that failed.'],
  rebalances: ['rebalances', '{rebalance}', 'Assignments that the instance received.'],
} as const;
const STATES = [
  'idle',
  'starting',
  'rebalancing',
  'restoring',
  'running',
  'stalled',
  'closing',
  'closed',
  'failed',
];
const TASK_STATES = ['restoring', 'running', 'standby'];

const PREFIX = 'moldau.streams';
const STATE = `${PREFIX}.state`;
const TASK = `${PREFIX}.task.id`;
const TASK_STATE = `${PREFIX}.task.state`;
const HELD_BY = `${PREFIX}.held_by`;
const STORE = `${PREFIX}.store.name`;

/** The result of `streams()` in @moldau/streams, on which this package does not depend. */
export interface ObservedApplication {
  readonly id: string;
  readonly status: {
    readonly state: string;
    readonly tasks: readonly {
      readonly id: string;
      readonly state: string;
      readonly lag: number;
      readonly watermark?: number;
      readonly heldBy?: string;
      readonly entries: Readonly<Record<string, number>>;
    }[];
    readonly counters: Readonly<Record<keyof typeof COUNTERS, number>>;
    readonly cacheBytes: number;
  };
}

/** A task's watermark, and the monotonic time of the first collection that saw it. */
interface SeenWatermark {
  readonly watermark: number | undefined;
  readonly sinceMs: number;
}

/**
 * Reports the counters, tasks, lag and stores of a stream processing application as the metrics
 * `moldau.streams.*`. Returns a function that stops the reports.
 *
 *     const stop = instrumentStreams(app);
 */
export function instrumentStreams(
  app: ObservedApplication,
  options: Pick<InstrumentationOptions, 'meter'> = {},
): () => void {
  checkOptions('instrumentStreams()', options, { meter: 'opaque' });
  const { meter = metrics.getMeter(NAME, VERSION) } = options;
  const counters = Object.entries(COUNTERS).map(([field, [name, unit, description]]) => ({
    field: field as keyof typeof COUNTERS,
    counter: meter.createObservableCounter(`${PREFIX}.${name}`, { unit, description }),
  }));
  const gauge = (name: string, unit: string, description: string): Observable =>
    meter.createObservableGauge(`${PREFIX}.${name}`, { unit, description });
  const gauges = {
    instances: gauge('instances', '{instance}', '1 for the state of the instance, and 0 for the others.'),
    tasks: gauge('tasks', '{task}', 'The tasks of the instance in each state.'),
    lag: gauge('task.lag', '{record}', 'The input or changelog offsets that a task has yet to read.'),
    watermark: gauge('task.watermark', 's', 'The event time of a running task, since the Unix epoch.'),
    held: gauge('task.held', 's', 'How long the watermark of a task that waits has not advanced.'),
    entries: gauge('store.entries', '{entry}', 'The committed entries of a store in one task.'),
    cache: gauge('cache.size', 'By', "The memory that the stores' caches use."),
  };

  /** Every series that a task has had. The SDK would repeat its last value after the task has moved. */
  const taskSeries = new Map<string, { instrument: Observable; attributes: Attributes; value: number }>();
  const setSeries = (instrument: Observable, attributes: Attributes, value: number): unknown =>
    taskSeries.set(JSON.stringify(attributes), { instrument, attributes, value });

  let seenWatermarks = new Map<string, SeenWatermark>();
  const setHeldSeries = (tasks: ObservedApplication['status']['tasks'], common: Attributes): void => {
    const nowMs = performance.now();
    const previous = seenWatermarks;
    seenWatermarks = new Map();
    for (const { id, state, watermark, heldBy } of tasks) {
      if (state !== 'running') continue;
      const seen = previous.get(id);
      const standsStill = seen !== undefined && seen.watermark === watermark;
      seenWatermarks.set(id, standsStill ? seen : { watermark, sinceMs: nowMs });
      // A task that advances waits briefly for many partitions, and each would leave a series.
      if (standsStill && heldBy !== undefined)
        setSeries(gauges.held, { ...common, [TASK]: id, [HELD_BY]: heldBy }, (nowMs - seen.sinceMs) / 1000);
    }
  };

  const observe: BatchObservableCallback = (result) => {
    const { status } = app;
    const common = { [conventions.GROUP]: app.id };
    for (const { field, counter } of counters) result.observe(counter, status.counters[field], common);
    result.observe(gauges.cache, status.cacheBytes, common);
    for (const state of STATES)
      result.observe(gauges.instances, Number(state === status.state), { ...common, [STATE]: state });
    for (const state of TASK_STATES) {
      const { length } = status.tasks.filter((task) => task.state === state);
      result.observe(gauges.tasks, length, { ...common, [TASK_STATE]: state });
    }
    for (const series of taskSeries.values()) series.value = 0;
    setHeldSeries(status.tasks, common);
    for (const { id, state, lag, watermark, entries } of status.tasks) {
      if (watermark !== undefined) setSeries(gauges.watermark, { ...common, [TASK]: id }, watermark / 1000);
      setSeries(gauges.lag, { ...common, [TASK]: id, [TASK_STATE]: state }, lag);
      for (const [store, count] of Object.entries(entries))
        setSeries(gauges.entries, { ...common, [TASK]: id, [STORE]: store }, count);
    }
    for (const { instrument, attributes, value } of taskSeries.values())
      result.observe(instrument, value, attributes);
  };
  const instruments = [...counters.map(({ counter }) => counter), ...Object.values(gauges)];
  meter.addBatchObservableCallback(observe, instruments);
  return () => meter.removeBatchObservableCallback(observe, instruments);
}
