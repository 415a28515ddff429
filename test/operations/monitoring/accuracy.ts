// Compares the metrics in Prometheus with what Kafka's load generator and command-line tools report.
//
// Invariants: counts must be equal, not close. Only this module uses the topic, so its counts stop changing.
import assert from 'node:assert/strict';
import { eventually } from '@moldau/runtime/test-support';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { JavaTools, parseOffsets } from '../../compatibility/interop/java/tools.ts';
import type { Deployment } from './deployment.ts';
import type { Prometheus } from './prometheus.ts';
import { PARTITIONS } from './workload.ts';

const TOPIC = 'counted';
const GROUP = 'auditors';
const RECORD_BYTES = 1000;
const POLLING = { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 300 };

/** Values by partition number. */
type PerPartition = Record<string, number>;

/** Produces and consumes `records` records, and compares the counts. Returns a summary. */
export async function checkAccuracy(
  deployment: Deployment,
  prometheus: Prometheus,
  records: number,
): Promise<string> {
  const selector = `{job="${deployment.name}",topic="${TOPIC}"}`;
  const groupSelector = `{job="${deployment.name}",topic="${TOPIC}",consumergroup="${GROUP}"}`;
  const assertValues = (query: string, expected: PerPartition): Promise<void> =>
    eventually(async () => {
      const actual = await prometheus.valuesBy('partition', query);
      assert.deepEqual(
        actual,
        expected,
        `${query} is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`,
      );
    }, POLLING);
  const assertTotal = (metric: string, total: number): Promise<void> =>
    assertValues(`sum(${metric}${selector})`, { '': total });

  const tools = await JavaTools.install(deployment.bootstrap);
  try {
    const layout = ['--partitions', `${PARTITIONS}`, '--replication-factor', `${deployment.brokers.length}`];
    await tools.run('topics', ['--create', '--topic', TOPIC, ...layout]);
    const startedAt = Date.now();
    const sent = await produce(tools, records);
    const finishedAt = Date.now();
    await tools.run('consumerPerf', [
      '--topic',
      TOPIC,
      '--num-records',
      `${records}`,
      '--timeout',
      `${DEFAULT_TIMEOUT_MS}`,
    ]);
    const group = await rewindGroup(tools);
    const ends = Object.fromEntries(parseOffsets(await tools.run('offsets', ['--topic', TOPIC])));
    const sizes = await logSizes(tools);
    assert.deepEqual([sent.records, sum(ends), sum(sizes)], [records, records, sent.bytes]);
    assert.ok(sum(group.lag) > 0, 'the group has no lag to compare');

    await assertTotal('kafka_server_brokertopicmetrics_messagesin_total', sent.records);
    await assertTotal('kafka_server_brokertopicmetrics_bytesin_total', sent.bytes);
    await assertTotal('kafka_server_brokertopicmetrics_bytesout_total', sent.bytes);
    await assertValues(`max by (partition) (kafka_log_log_size${selector})`, sizes);
    await assertValues(`kafka_topic_partition_current_offset${selector}`, ends);
    await assertValues(`kafka_consumergroup_current_offset${groupSelector}`, group.offsets);
    await assertValues(`kafka_consumergroup_lag${groupSelector}`, group.lag);
    await assertValues(`kafka_consumergroup_lag_sum${groupSelector}`, { '': sum(group.lag) });

    // The oldest unconsumed record was created while the producer ran.
    const minAge = (Date.now() - finishedAt) / 1000;
    await eventually(async () => {
      const [{ value: age } = { value: NaN }] = await prometheus.query(
        `moldau_consumergroup_lag_seconds${groupSelector}`,
      );
      const maxAge = (Date.now() - startedAt) / 1000;
      assert.ok(age >= minAge && age <= maxAge, `the lag is ${age} s, not between ${minAge} and ${maxAge} s`);
    }, POLLING);
    return `${sent.records} records, ${sent.bytes} bytes, lag ${sum(group.lag)}`;
  } finally {
    await tools.close();
  }
}

/** Runs kafka-producer-perf-test, and returns the Java producer's own counts. */
async function produce(tools: JavaTools, records: number): Promise<{ records: number; bytes: number }> {
  const load = ['--num-records', `${records}`, '--record-size', `${RECORD_BYTES}`, '--throughput', '-1'];
  const output = await tools.run('producerPerf', ['--topic', TOPIC, ...load, '--print-metrics']);
  const metric = (name: string): number =>
    Number(new RegExp(`producer-topic-metrics:${name}:.*: ([\\d.]+)`).exec(output)?.[1]);
  return { records: metric('record-send-total'), bytes: metric('byte-total') };
}

/** Gives each partition a different lag, and returns what kafka-consumer-groups then reports. */
async function rewindGroup(tools: JavaTools): Promise<{ offsets: PerPartition; lag: PerPartition }> {
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const target = ['--topic', `${TOPIC}:${partition}`, '--to-offset', `${7 * (partition + 1)}`];
    await tools.run('groups', ['--reset-offsets', '--group', GROUP, ...target, '--execute']);
  }
  const output = await tools.run('groups', ['--describe', '--group', GROUP]);
  // The columns are GROUP, TOPIC, PARTITION, CURRENT-OFFSET, LOG-END-OFFSET and LAG.
  const rows = output
    .split('\n')
    .map((line) => line.split(/\s+/))
    .filter(([group]) => group === GROUP);
  const column = (index: number): PerPartition =>
    Object.fromEntries(rows.map((row) => [row[2]!, Number(row[index])]));
  return { offsets: column(3), lag: column(5) };
}

/** Returns the size of each partition according to kafka-log-dirs: that of its largest replica. */
async function logSizes(tools: JavaTools): Promise<PerPartition> {
  const output = await tools.run('logDirs', ['--describe', '--topic-list', TOPIC]);
  const sizes: PerPartition = {};
  for (const [, partition = '', size] of output.matchAll(/"partition":"\w+-(\d+)","size":(\d+)/g))
    sizes[partition] = Math.max(sizes[partition] ?? 0, Number(size));
  return sizes;
}

function sum(values: PerPartition): number {
  return Object.values(values).reduce((total, value) => total + value, 0);
}
