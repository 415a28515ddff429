// Moldau's performance goals, as ratios to Kafka with default configs in the same run.
import { ratio, type Metric, type SummaryRow } from './measurement.ts';

interface Goal {
  readonly name: string;
  readonly row: RegExp;
  readonly metric: Metric;
  readonly target: { readonly atLeast: number } | { readonly atMost: number };
}

const GOALS: readonly Goal[] = [
  {
    name: 'durable produce, librdkafka, 1 KB',
    row: /^librdkafka, 1 KB, 1 partition: produce$/,
    metric: 'recordsPerSecond',
    target: { atLeast: 1.5 },
  },
  {
    name: 'CPU per GB of durable produce',
    row: /^librdkafka, 1 KB, 1 partition: produce$/,
    metric: 'cpuSecondsPerGb',
    target: { atMost: 0.6 },
  },
  {
    name: "produce, Java's default producer",
    row: /^Java, .* (1|12) partitions?(, TLS)?: produce$/,
    metric: 'recordsPerSecond',
    target: { atLeast: 1 },
  },
  {
    name: 'produce, 1,000 partitions',
    row: /^Java, .* 1,000 partitions: produce$/,
    metric: 'recordsPerSecond',
    target: { atLeast: 2 },
  },
  { name: 'consume', row: /: consume$/, metric: 'recordsPerSecond', target: { atLeast: 1 } },
  { name: 'end to end p99', row: /records\/s of/, metric: 'endToEndP99', target: { atMost: 0.5 } },
  { name: 'start', row: /^server$/, metric: 'startMs', target: { atMost: 0.1 } },
  { name: 'memory idle', row: /^server$/, metric: 'idleMegabytes', target: { atMost: 0.25 } },
  { name: 'memory peak', row: /^librdkafka/, metric: 'peakMegabytes', target: { atMost: 0.25 } },
];

export interface GoalResult {
  readonly name: string;
  readonly row: string;
  readonly target: string;
  readonly measured: number;
  readonly met: boolean;
}

/** Evaluates each goal against every measured row that it matches. */
export function evaluateGoals(rows: readonly SummaryRow[]): GoalResult[] {
  return GOALS.flatMap(({ name, row: pattern, metric, target }) =>
    rows
      .filter((row) => row.metric === metric && pattern.test(row.row))
      .flatMap((row) => {
        const measured = ratio(row, 'moldau', 'kafka');
        if (measured === undefined) return [];
        return 'atLeast' in target
          ? [
              {
                name,
                row: row.row,
                target: `at least ${target.atLeast}`,
                measured,
                met: measured >= target.atLeast,
              },
            ]
          : [
              {
                name,
                row: row.row,
                target: `at most ${target.atMost}`,
                measured,
                met: measured <= target.atMost,
              },
            ];
      }),
  );
}
