// Checks the findings of a failover and of a reverse mirror against the logs of both clusters.
//
// Invariant: a `check` function throws the first violated guarantee.
import type { MirrorFinding } from '@moldau/mirror/admin';
import { partitionKey } from '@moldau/primitives';
import { type Batch, type Log, type Logs, nameOf } from './logs.ts';
import type { Acknowledged } from './workload.ts';

/** Returns where the copied batches of a former copy end. Its own batches have higher leader epochs. */
export const findCopiedEnd = (copy: Log, source: Log): number =>
  copy.batches.find(({ leaderEpoch }) => leaderEpoch > source.leaderEpoch)?.baseOffset ?? copy.end;

/** Checks that the report of a failover covers every acknowledged record that the copy lacks. */
export function checkMissingReported(
  findings: readonly MirrorFinding[],
  acknowledged: readonly Acknowledged[],
  copiedEnds: ReadonlyMap<string, number>,
): void {
  const reports = findings.filter(({ kind }) => kind === 'missing-records');
  for (const { offset, atMs, ...at } of acknowledged) {
    const isCovered = ({ topic, partition, message }: MirrorFinding): boolean => {
      const isLater = atMs >= Date.parse(/\d{4}-\S+Z/.exec(message)?.[0] ?? '1970');
      if (topic === null)
        return isLater && message.startsWith(copiedEnds.has(partitionKey(at)) ? 'Records' : 'Topics');
      const [, first = 0, last = Infinity] = /offsets (\d+) to (\d+)/.exec(message) ?? [];
      return (
        topic === at.topic && [-1, at.partition].includes(partition) && offset >= +first && offset <= +last
      );
    };
    if (offset < (copiedEnds.get(partitionKey(at)) ?? 0) || reports.some(isCovered)) continue;
    const time = new Date(atMs).toISOString();
    throw new Error(`the failover does not report a lost record: ${nameOf(at)}@${offset} of ${time}`);
  }
}

/** Checks that a reverse mirror reports exactly the records that only the former source has. */
export function checkDivergenceReported(
  findings: readonly MirrorFinding[],
  logs: { readonly former: Logs; readonly current: Logs },
  copiedEnds: ReadonlyMap<string, number>,
): void {
  const topics = new Set(logs.current.values().map(({ topic }) => topic));
  for (const [key, log] of logs.former) {
    if (!topics.has(log.topic)) continue;
    const [common, current] = [copiedEnds.get(key) ?? 0, logs.current.get(key)];
    const { message } =
      findings.find(
        ({ kind, topic, partition }) =>
          kind === 'divergent-records' && topic === log.topic && partition === log.partition,
      ) ?? {};
    const describe = (from: number): string | undefined =>
      from < log.end ? `${from} to ${log.end - 1}` : common < log.end || !current ? 'empty' : undefined;
    const reported = message && (/\d+ to \d+/.exec(message)?.[0] ?? 'empty');
    const expected = describe(Math.max(common, log.start));
    // Records that the new source has deleted or compacted cannot be compared.
    const kept = new Set(current?.batches.flatMap((each) => (each.producerId < 0 ? [] : each.baseOffset)));
    const isShared = ({ baseOffset, producerId }: Batch): boolean =>
      baseOffset < common && producerId >= 0 && kept.has(baseOffset);
    const isUnproven = !log.batches.some(isShared) && reported === describe(log.start);
    if (reported !== expected && !isUnproven)
      throw new Error(`wrong divergent range: ${nameOf(log)} has ${expected}, and not ${reported}`);
  }
}

/** Checks that no leader epoch decreases, and that no producer id has written on both clusters. */
export function checkIdentities(logs: Logs, writers: Map<number, string>): void {
  for (const log of logs.values())
    for (const [index, { leaderEpoch, producerId, records, baseOffset }] of log.batches.entries()) {
      if (leaderEpoch < (log.batches[index - 1]?.leaderEpoch ?? 0) || leaderEpoch > log.leaderEpoch)
        throw new Error(`a leader epoch is out of order: ${nameOf(log)}@${baseOffset} has ${leaderEpoch}`);
      const side = records[0]?.value?.split('.')[0];
      if (side === undefined) continue;
      if ((writers.get(producerId) ?? side) !== side)
        throw new Error(`both clusters use a producer id: ${producerId}`);
      writers.set(producerId, side);
    }
}
