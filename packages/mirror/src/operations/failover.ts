// The unplanned cut-over, for a source that is gone. It reports what the copy is known or likely to lack.
//
// Invariant: no step sends a request to the source, and no finding prevents the failover.
import { invariant } from '@moldau/primitives';
import { describeMirroredTopics, lagRecords, STOPPED_STATES, type TopicStatus } from '../admin.ts';
import { finding, type Finding, isBlocked } from '../finding.ts';
import { listMirroredTopics } from '../follow/follow-context.ts';
import { releaseClosingTopics } from '../follow/release.ts';
import { closeTopics, type CutOver, type CutOverResult, listClientNotes } from './cut-over.ts';

/** A source that has responded this recently is probably still running. */
const ALIVE_MS = 3000;
/** A broker that does not respond must not delay the failover. Its partitions are reported as unknown. */
const STATUS_TIMEOUT_MS = 3000;

export async function failover(cutOver: CutOver): Promise<CutOverResult> {
  const { running, request, isSelected } = cutOver;
  const context = cutOver.context();
  const { targetSite, mirror, clock, call } = context;
  const topics = listMirroredTopics(context).filter(isSelected);
  const nowMs = clock.now();
  const all = await describeMirroredTopics(targetSite.cluster, mirror.name, {
    ...call,
    timeout: STATUS_TIMEOUT_MS,
  });
  const before = all.filter(({ name }) => isSelected(name));
  const { lastCopy } = running;
  const findings = [
    ...listMissingRecords(before, nowMs),
    ...listMissingTopics(cutOver),
    finding(
      'note',
      lastCopy === undefined
        ? 'Group offsets have not been copied since this coordinator started. Groups can receive records again.'
        : `Group offsets are as of ${formatTime(lastCopy.atMs)}. Groups receive later records again.`,
    ),
    ...(lastCopy?.clamped ?? []),
    ...listClientNotes(context, topics),
  ];
  invariant(!isBlocked(findings), 'a finding prevents a failover');
  if (request.dryRun) return { isApplied: false, topics, findings };
  await closeTopics(cutOver, topics, 'failing-over');
  const released = await releaseClosingTopics(cutOver.context(), cutOver.logger);
  return { isApplied: true, topics, findings: [...released, ...findings] };
}

function listMissingRecords(topics: readonly TopicStatus[], nowMs: number): Finding[] {
  const byPartition: Finding[] = [];
  /** The largest lag of the partitions that were still being copied. */
  let maxLagMs: number | undefined;
  let isSourceAlive = false;
  for (const { name: topic, partitions } of topics)
    for (const status of partitions) {
      const { partition, state, reason, endOffset, sourceEndOffset, lagMs, contactAgeMs } = status;
      const report = (message: string): void => {
        byPartition.push(finding('missing-records', message, { topic, partition }));
      };
      if (state === 'unknown') {
        report("The partition's leader has not reported how much it has copied.");
      } else if (STOPPED_STATES.has(state)) {
        report(`The copy stopped at offset ${endOffset}. ${reason}`);
      } else {
        if (lagRecords(status) > 0)
          report(`The offsets ${endOffset} to ${sourceEndOffset - 1} were not copied.`);
        maxLagMs = Math.max(maxLagMs ?? 0, lagMs, contactAgeMs);
        isSourceAlive ||= state === 'running' && contactAgeMs <= ALIVE_MS;
      }
    }
  const summary: Finding[] = [];
  if (isSourceAlive)
    summary.push(
      finding('note', 'The source is still responding. "moldau mirror promote" would lose no records.'),
    );
  if (maxLagMs !== undefined) {
    const message = `Records that the source received after ${formatTime(nowMs - maxLagMs)} may be missing.`;
    summary.push(finding('missing-records', message));
  }
  return [...summary, ...byPartition];
}

/** The lag of the copied partitions says nothing about those that the mirror has not created. */
function listMissingTopics({ running: { lastCopy, findings }, isSelected }: CutOver): Finding[] {
  const since =
    lastCopy === undefined ? 'shortly before the last contact' : `after ${formatTime(lastCopy.atMs)}`;
  return [
    finding('missing-records', `Topics and partitions that the source created ${since} may be missing.`),
    ...findings.flatMap(({ kind, topic, message }) =>
      kind === 'topic-skipped' && topic !== null && isSelected(topic)
        ? finding('missing-records', `The topic was not followed. ${message}`, { topic })
        : [],
    ),
  ];
}

const formatTime = (ms: number): string => new Date(ms).toISOString();
