// The metrics of mirrors. They are plain metric families, because mirrors are loaded after the metric catalog
// of their process is fixed.
import { counter, defineMetrics, gauge, type MetricFamily } from '@moldau/metrics';
import type { DescribedPartition } from '@moldau/protocol/messages/describe-mirrors';
import { measureProgress } from './admin.ts';

export const MIRROR_METRICS = defineMetrics('Mirrors', {
  moldau_mirror_lag_records: gauge(
    ['mirror', 'topic'],
    'Offsets that the source is known to have beyond the copy. A process reports the metrics with the label ' +
      '`topic` for the partitions that it leads.',
  ),
  moldau_mirror_lag_seconds: gauge(
    ['mirror', 'topic'],
    'Time since the slowest partition had every record of the source. It also grows while the source is ' +
      'unreachable. Stopped partitions do not count.',
  ),
  moldau_mirror_stopped_partitions: gauge(
    ['mirror', 'topic'],
    'Partitions that are no longer copied, because the source has truncated, deleted or recreated them, or ' +
      'their records have expired.',
  ),
  moldau_mirror_fetched_bytes_total: counter(
    ['mirror'],
    'Bytes of batches that were fetched from the source.',
  ),
  moldau_mirror_problems: gauge(
    ['mirror'],
    'Topics, groups, ACLs and other entries that the mirror fails to copy, or 1 if it cannot read the ' +
      "source's metadata. Only the coordinator reports a value above 0.",
  ),
});

export interface MirrorSample {
  readonly name: string;
  readonly fetchedBytes: number;
  readonly problems: number;
  /** The topics of which the process leads a partition. */
  readonly topics: readonly { readonly name: string; readonly partitions: readonly DescribedPartition[] }[];
}

export function mirrorMetrics(mirrors: readonly MirrorSample[]): MetricFamily[] {
  type Name = keyof typeof MIRROR_METRICS;
  const topics = mirrors.flatMap((mirror) =>
    mirror.topics.map(({ name, partitions }) => ({
      labels: [mirror.name, name],
      ...measureProgress(partitions),
    })),
  );
  const byTopic = (name: Name, read: (topic: (typeof topics)[number]) => number): MetricFamily => ({
    ...MIRROR_METRICS[name],
    name,
    values: topics.map(read),
    labelValues: topics.flatMap(({ labels }) => labels),
  });
  const byMirror = (name: Name, read: (mirror: MirrorSample) => number): MetricFamily => ({
    ...MIRROR_METRICS[name],
    name,
    values: mirrors.map(read),
    labelValues: mirrors.map((mirror) => mirror.name),
  });
  return [
    byTopic('moldau_mirror_lag_records', ({ lagRecords }) => lagRecords ?? 0),
    byTopic('moldau_mirror_lag_seconds', ({ lagMs }) => (lagMs ?? 0) / 1000),
    byTopic('moldau_mirror_stopped_partitions', ({ stoppedPartitions }) => stoppedPartitions),
    byMirror('moldau_mirror_fetched_bytes_total', ({ fetchedBytes }) => fetchedBytes),
    byMirror('moldau_mirror_problems', ({ problems }) => problems),
  ].filter(({ values }) => values.length > 0);
}
