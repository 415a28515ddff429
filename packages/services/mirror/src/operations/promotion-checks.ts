// The comparisons on which a promotion decides. They send no request.
//
// Invariant: whatever is unknown causes a blocking finding.
import { invariant, partitionKey } from '@moldau/primitives';
import { hasContact, type PartitionStatus, type TopicStatus } from '../admin.ts';
import { finding, type Finding, isBlocked } from '../finding.ts';
import { type GroupOffsets, NO_OFFSETS } from '../follow/group-offsets.ts';
import type { OffsetResult, Offsets, PartitionLeader } from '../site/site.ts';

const NEW_PARTITION: OffsetResult = { ok: false, message: 'The partition is new.' };

/** The partitions of the source at one time, with their end offsets. */
export interface SourceEnds {
  readonly partitions: readonly PartitionLeader[];
  readonly offsets: Offsets;
}

/** Three reads of the source's offsets, in the order in which they were made. */
interface Readings {
  readonly before: Offsets;
  readonly stable: Offsets;
  readonly after: SourceEnds;
}

/** Reports the partitions that have changed between the reads, or have an open transaction. */
export function findWrites(topics: Iterable<string>, readings: Readings): Finding[] {
  const byTopic = Map.groupBy(readings.after.partitions, ({ topic }) => topic);
  return [...topics].flatMap((topic) => {
    const partitions = byTopic.get(topic);
    if (partitions === undefined)
      return [finding('source-error', "The topic's metadata is unavailable.", { topic })];
    const findings: Finding[] = [];
    let changedOffsets = 0;
    for (const at of partitions) {
      const before = readings.before.get(partitionKey(at)) ?? NEW_PARTITION;
      const stable = readings.stable.get(partitionKey(at)) ?? NEW_PARTITION;
      const after = readings.after.offsets.get(partitionKey(at)) ?? NEW_PARTITION;
      if (!before.ok || !stable.ok || !after.ok) {
        const { message } = [before, stable, after].find((result) => !result.ok)!;
        findings.push(finding('source-error', `The source's end offset is unknown. ${message}`, at));
      } else if (after.offset !== before.offset) {
        changedOffsets += Math.abs(after.offset - before.offset);
      } else if (stable.offset < after.offset) {
        const message = `A transaction is open from offset ${stable.offset} on.`;
        findings.push(finding('open-transaction', message, at));
      }
    }
    if (changedOffsets > 0) {
      const message = `The source received ${changedOffsets} offsets during the check.`;
      findings.push(finding('still-writing', message, { topic }));
    }
    // `findUncopied` relies on this, and assumes no lag for such a partition.
    const areEndsKnown = partitions.every((at) => readings.after.offsets.get(partitionKey(at))?.ok === true);
    invariant(areEndsKnown || isBlocked(findings), 'an unknown end offset does not block the promotion');
    return findings;
  });
}

/** Reports the partitions that have not reached `ends` with a fetch that is at most `maxAgeMs` old. */
export function findUncopied(
  topics: readonly string[],
  statuses: readonly TopicStatus[],
  ends: SourceEnds,
  maxAgeMs: number,
): Finding[] {
  const inSource = Map.groupBy(ends.partitions, ({ topic }) => topic);
  const inTarget = new Map(statuses.map(({ name, partitions }) => [name, partitions]));
  const findings: Finding[] = [];
  for (const topic of topics) {
    const sourceCount = inSource.get(topic)?.length ?? 0;
    const copies = inTarget.get(topic) ?? [];
    if (sourceCount === 0 && copies.length > 0 && copies.every(({ state }) => state === 'deleted')) {
      findings.push(
        finding('note', 'The source has deleted the topic. Its copy becomes writable.', { topic }),
      );
      continue;
    }
    // A topic that neither cluster has described must cause a finding too.
    const partitionCount = Math.max(sourceCount, copies.length, 1);
    for (let partition = 0; partition < partitionCount; partition++) {
      const end = ends.offsets.get(partitionKey({ topic, partition }));
      const message = describeUncopied(copies[partition], end, maxAgeMs);
      if (message !== undefined) findings.push(finding('not-copied', message, { topic, partition }));
    }
  }
  return findings;
}

/** Reports the groups whose offsets have changed on the source. */
export function findCommits(before: GroupOffsets, after: GroupOffsets): Finding[] {
  const findings: Finding[] = [];
  for (const [group, later] of after) {
    // The copy of the offsets has reported the failed read.
    if (!later.ok) continue;
    const earlier = before.get(group) ?? NO_OFFSETS;
    const isSame =
      earlier.ok &&
      later.offsets.entries().every(([key, { offset }]) => earlier.offsets.get(key)?.offset === offset);
    if (isSame) continue;
    const message = 'The group committed new offsets on the source during the check.';
    findings.push(finding('still-committing', message, { group }));
  }
  return findings;
}

/**
 * Returns why a partition does not count as copied, or undefined if it does.
 *
 * @param end undefined if an outdated broker of the source has omitted the partition
 */
function describeUncopied(
  copy: PartitionStatus | undefined,
  end: OffsetResult | undefined,
  maxAgeMs: number,
): string | undefined {
  // `findWrites` reports an end offset that could not be read.
  const lag = end?.ok === true ? end.offset - (copy?.endOffset ?? 0) : 0;
  const isVerified = copy?.state === 'running' && hasContact(copy) && copy.contactAgeMs <= maxAgeMs;
  if (isVerified && end !== undefined && lag <= 0) return undefined;
  return copy?.reason ?? (lag > 0 ? `The copy lacks ${lag} offsets.` : 'The copy is not verified yet.');
}
