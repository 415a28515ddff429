// The health problems about records that a sink's destination lacks: lost ones, dead letters, and those for
// which retention waits.
import type { SinkGap } from '@moldau/protocol/records/sink-list';

export interface SinkFacts {
  /** The topics whose retention has been waiting for a sink for long. A pair can repeat. */
  readonly waits: readonly { readonly connector: string; readonly topic: string }[];
  readonly gaps: readonly SinkGap[];
}

interface SinkProblem {
  readonly id: 'sink_gap' | 'dead_letters' | 'retention_waits';
  readonly code: SinkProblem['id'];
  readonly values: string[];
  readonly severity: 'warning';
  readonly message: string;
  readonly action: string;
}

/** Dead letters are a problem once they have been unhandled for this long. */
const DEAD_LETTER_GRACE_MS = 86_400_000;
const MAX_SINKS = 20;

export function sinkProblems({ waits, gaps }: SinkFacts, nowMs: number): SinkProblem[] {
  const open = gaps.filter(({ start, end }) => start < end);
  const lost = open.filter(({ waitsSinceMs }) => waitsSinceMs === undefined);
  const unhandled = open.filter(({ waitsSinceMs = nowMs }) => nowMs - waitsSinceMs >= DEAD_LETTER_GRACE_MS);
  return [
    ...bySink(lost).map(([name, ranges]) => {
      const { topic, partition, start, end } = ranges[0]!;
      const values = [name, `${topic}-${partition}`, String(start), String(end - 1), String(ranges.length)];
      return toProblem(
        'sink_gap',
        values,
        `Records were deleted before the connector ${name} had delivered them, within the offsets ${start} ` +
          `to ${end - 1} of ${topic}-${partition}. Partitions with a gap: ${ranges.length}.`,
        `Produce them again if you have a copy. Then run "moldau connect accept-gaps ${name}".`,
      );
    }),
    ...bySink(unhandled).map(([name, ranges]) => {
      const count = String(ranges.reduce((sum, { start, end }) => sum + end - start, 0));
      const { topic } = ranges[0]!;
      return toProblem(
        'dead_letters',
        [name, topic, count],
        `The connector ${name} has unhandled dead letters in the topic ${topic}: ${count}.`,
        `Redrive them with a consumer group, or run "moldau connect accept-gaps ${name}" to let them expire.`,
      );
    }),
    ...bySink(waits).map(([name, held]) => {
      const topic = held.map((each) => each.topic).sort()[0]!;
      return toProblem(
        'retention_waits',
        [name, topic],
        `The retention of ${topic} waits for the connector ${name}, until the disk is nearly full.`,
        'Repair, resume or delete the connector, or handle its dead letters. If it no longer exists, run ' +
          `"moldau connect release ${name}". To set a deadline instead, set retention.ms of the topic.`,
      );
    }),
  ];
}

function bySink<Item extends { readonly connector: string }>(items: readonly Item[]): [string, Item[]][] {
  return [...Map.groupBy(items, ({ connector }) => connector)].slice(0, MAX_SINKS);
}

function toProblem(id: SinkProblem['id'], values: string[], message: string, action: string): SinkProblem {
  return { id, code: id, values, severity: 'warning', message, action };
}
