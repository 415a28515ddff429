// What `promote` and `failover` have in common: their input, closing the topics, and their notes about
// clients.
import type { Logger } from '@moldau/client';
import type { AlterMirrorRequest, DivergentTail } from '@moldau/protocol/messages/alter-mirror';
import type { FailoverStep, MirrorTarget } from '@moldau/protocol/mirror';
import { finding, type Finding, invalidRequest, listSome } from '../finding.ts';
import type { RunningContext, TargetContext } from '../follow/follow-context.ts';
import type { RunningMirror } from '../running-mirror.ts';

export interface CutOver {
  readonly request: AlterMirrorRequest;
  readonly running: RunningMirror;
  /** Returns the context with the current state of the mirror. */
  readonly context: () => RunningContext;
  readonly logger: Logger;
  /** Whether the operation applies to a topic. */
  readonly isSelected: (topic: string) => boolean;
}

export interface CutOverResult {
  readonly isApplied: boolean;
  readonly topics: readonly string[];
  readonly findings: readonly Finding[];
  /** What the operator must save before a failback continues. */
  readonly tails?: DivergentTail[];
}

/** Ends the copying of the topics, or of the whole mirror if none were selected. */
export async function closeTopics(
  { request, context }: CutOver,
  topics: readonly string[],
  failover?: FailoverStep,
): Promise<void> {
  const state = failover === undefined ? 'promoting' : 'failing-over';
  const { target, mirror } = context();
  await target.apply(mirror.name, {
    kind: 'close',
    scope: request.selectedTopics === null ? { state } : { topics },
    ...(failover && { failover }),
  });
}

/** Lists what running clients would notice when they move to the target. */
export function listClientNotes(
  { target: { image }, mirror }: TargetContext,
  topics: readonly string[],
): Finding[] {
  const notes: string[] = [];
  if (image.clusterId !== mirror.sourceClusterId)
    notes.push(
      `This cluster's id is ${image.clusterId}, and the source's is ${mirror.sourceClusterId}. Restart the clients when you move them.`,
    );
  const withOtherId = topics.filter(
    (name) => image.topics.get(name)?.id !== image.mirroredTopics.get(name)?.sourceId,
  );
  if (withOtherId.length > 0)
    notes.push(
      `These topics have another id than in the source: ${listSome(withOtherId)}. Restart their clients when you move them.`,
    );
  // The low producer ids in the topics of a former primary are its own.
  if (image.sharedProducerIdsBelow > 0 && mirror.primary === undefined)
    notes.push(
      'A producer that has been connected to this cluster since before its first mirror can have the producer ' +
        'id of one in the source. Restart it before it writes to these topics.',
    );
  return notes.map((message) => finding('note', message));
}

/** @throws MirrorError for the cluster engine, which can neither fence all its processes nor truncate */
export function requireSingleNode({ canTruncate }: MirrorTarget): void {
  if (canTruncate) return;
  throw invalidRequest(
    'A switch and a failback need single nodes. For a cluster, use "moldau mirror promote", and "moldau ' +
      'mirror create" for the reverse direction.',
  );
}
