// The target's half of a switch. reverse.ts has the source's half.
//
// Any message can be lost. If the fenced source simply gave up after a timeout, the target could take over
// at the same moment, and both would accept writes. Only one side therefore decides, and the other asks.
//
//   target                                       source
//   catch up
//   send `fence`  ---------------------------->  finish the running writes, store `fenced`
//   catch up, store `switching`                  ask for the outcome
//   load the coordinators, store `promoted` <--  ask for the outcome, store `reversing`
//
// Invariants:
// - The target alone decides, by storing `switching`. It does so only while it reports the id of the switch,
//   and it never reports that id again otherwise. The source can therefore end a fence whose id is gone.
// - `switching` is stored only after the target has everything that the fenced source has acknowledged.
//   Its files are those of a later moment, so no sink's offset is ahead of them.
import { forEachConcurrent, invariant, partitionKey } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { type CoordinatorReader, type CoordinatorTopic, MirrorError } from '@moldau/protocol/mirror';
import { batchNextOffset } from '@moldau/protocol/records';
import { formatAddress } from '@moldau/runtime';
import { alterMirror } from '../admin.ts';
import { describeError, finding, type Finding, invalidRequest, isBlocked, listSome } from '../finding.ts';
import { copyEntries } from '../follow/entries.ts';
import { type FollowContext, listMirroredTopics } from '../follow/follow-context.ts';
import { readBatches, type Site, type SiteMetadata, type TopicMetadata } from '../site/site.ts';
import { decryptSourceConfig, sealForPermit, toReverseSource } from '../site/source-options.ts';
import { type CutOver, type CutOverResult, listClientNotes } from './cut-over.ts';
import { awaitCopy, readEnds } from './promote.ts';

/** The switch is abandoned if the source has been fenced for this long. */
const MAX_FENCED_MS = 20_000;
/** After a longer round, the target is behind again by what has arrived meanwhile. */
const SHORT_ROUND_MS = 2000;
const MAX_ROUNDS = 3;
/** The time that is kept to report what has not been copied. */
const REPORT_MS = 2000;
const CONCURRENT_READS = 8;
const AFTER_MOVE =
  'The former source now copies this node, and sends its clients here. A cluster can get further processes. ' +
  'Once the clients use this address, stop the former source, and run "moldau move revoke" here.';

export async function switchRoles(cutOver: CutOver): Promise<CutOverResult> {
  const { running, request } = cutOver;
  const context: FollowContext = { ...cutOver.context(), source: await running.openSource() };
  const { target, mirror, clock } = context;
  target.requireSingleProcess();
  if (!mirror.definition.full)
    throw invalidRequest(`The mirror ${mirror.name} is not a full one. Use "moldau mirror promote".`);
  const deadlineMs = clock.monotonic() + request.timeoutMs - REPORT_MS;
  const logs = new CoordinatorLogs(target.readCoordinators());
  let findings: Finding[] = [];
  for (let round = 0; round < MAX_ROUNDS && !isBlocked(findings); round++) {
    const startMs = clock.monotonic();
    findings = await catchUp(cutOver, context, logs, deadlineMs);
    if (clock.monotonic() - startMs < SHORT_ROUND_MS) break;
  }
  const topics = listMirroredTopics(context);
  findings.push(...(await findLostProtections(context)));
  if (isBlocked(findings)) return { isApplied: false, topics, findings };
  const leftBehind = [...(await findMissingConfigs(context)), ...(await findKeptDeletions(context))];

  const expired = new AbortController();
  const timer = clock.setTimer(MAX_FENCED_MS, () => expired.abort());
  const fenced = { ...context, call: { signal: AbortSignal.any([context.call.signal!, expired.signal]) } };
  const fencedDeadlineMs = Math.min(deadlineMs, clock.monotonic() + MAX_FENCED_MS - REPORT_MS);
  try {
    return await running.announceSwitch(async (switchId) => {
      await fenceSource(cutOver, fenced, switchId);
      if (request.dryRun) return { isApplied: false, topics, findings: [...findings, ...leftBehind] };
      const last = await catchUp(cutOver, fenced, logs, fencedDeadlineMs);
      last.push(...(await findHiddenTopics(fenced)), ...leftBehind);
      const starts = await readStarts(fenced);
      const result = { isApplied: !isBlocked(last), topics: listMirroredTopics(context), findings: last };
      if (!result.isApplied) return result;
      // The last fetch can precede a deletion of records.
      await Promise.all(
        starts.map(async ({ topic, partition, offset }) => {
          const log = target.openLog(topic, partition);
          if (log !== undefined && offset > log.startOffset)
            await log.deleteBefore(Math.min(offset, log.durableEndOffset));
        }),
      );
      invariant(running.switchId === switchId, 'a target takes over in a switch that it does not report');
      await target.apply(mirror.name, { kind: 'decide-switch', switchId, coordinators: logs.finish() });
      await target.apply(mirror.name, { kind: 'complete-switch' });
      return { ...result, findings: [...last, finding('note', AFTER_MOVE)] };
    });
  } catch (cause) {
    if (!expired.signal.aborted || cause instanceof MirrorError) throw cause;
    const message = `The source has not responded for ${MAX_FENCED_MS} ms, so the switch was abandoned.`;
    throw new MirrorError(ErrorCode.REQUEST_TIMED_OUT, message, { cause });
  } finally {
    timer.cancel();
  }
}

/** Copies everything that the source has now. */
async function catchUp(
  { running }: CutOver,
  context: FollowContext,
  logs: CoordinatorLogs,
  deadlineMs: number,
): Promise<Finding[]> {
  const view = await running.follower.followTopics(context, { readsConfigs: true });
  if (view.isReplaced) return [finding('source-error', 'The source has none of the mirrored topics.')];
  const findings = [
    ...view.findings,
    ...findDeleted(context, view.metadata),
    ...(await findUnmirrored(context, view.metadata)),
  ];
  if (isBlocked(findings)) return findings;
  const topics = listMirroredTopics(context);
  const ends = await readEnds(context, view.topics);
  const readAtMs = context.clock.monotonic();
  for (const at of ends.partitions) {
    const end = ends.offsets.get(partitionKey(at))!;
    if (!end.ok) findings.push(finding('source-error', `The end offset is unknown. ${end.message}`, at));
  }
  await logs.read(context, view.metadata);
  return [
    ...findings,
    ...(await copyEntries(context)),
    ...(await awaitCopy(context, { topics, ends, readAtMs }, deadlineMs)),
    ...((await running.files?.follow(context, deadlineMs, true)) ?? []),
    ...listClientNotes(context, topics),
  ];
}

/** The topic would return without its group offsets, so its consumers would read it again. */
function findDeleted(context: FollowContext, source: SiteMetadata): Finding[] {
  const message =
    'The source has deleted the topic, and a switch would bring it back. Run "moldau mirror delete-copy".';
  return listMirroredTopics(context)
    .filter((topic) => !source.topics.has(topic))
    .map((topic) => finding('not-copied', message, { topic }));
}

/** A switch moves all clients, and replaces the target's own groups and transactions. */
async function findUnmirrored(context: FollowContext, source: SiteMetadata): Promise<Finding[]> {
  const mirrored = new Set(listMirroredTopics(context));
  // A node that has moved redirects "moldau topics delete".
  const targetAdvice =
    context.mirror.movedTo === undefined ? 'Mirror or delete it.' : 'Run "moldau mirror delete-copy".';
  const report = ({ topics }: SiteMetadata, node: string, advice: string): Finding[] =>
    [...topics.values()]
      .filter(({ name, isInternal }) => !isInternal && !mirrored.has(name))
      .map(({ name: topic }) =>
        finding('not-copied', `The ${node} has this topic outside the mirror. ${advice}`, {
          topic,
        }),
      );
  const target = await context.targetSite.metadata('all', context.call);
  return [...report(source, 'source', 'Mirror or delete it.'), ...report(target, 'target', targetAdvice)];
}

/** The target's own configs decide how it serves the source's data. */
async function findLostProtections({ source, target, call }: FollowContext): Promise<Finding[]> {
  const { protections = [] } = (await source.describeMoldau({ includeUsers: false }, call)) ?? {};
  const lost = protections.filter((each) => target.image.protections?.includes(each) !== true);
  const message =
    `This node lacks protections of the source: ${listSome(lost)}. Start it with the source's --secure ` +
    'or security configs.';
  return lost.length === 0 ? [] : [finding('not-copied', message)];
}

/** Only the cluster-wide broker configs are copied. */
async function findMissingConfigs({ source, targetSite, call }: FollowContext): Promise<Finding[]> {
  const read = async ({ admin }: Site) => {
    const { brokers } = await admin.cluster.describe(call);
    return await admin.configs.describe({ type: 'broker', name: `${brokers[0]!.id}` }, call);
  };
  const [wanted, own] = await Promise.all([read(source), read(targetSite)]);
  const names = [...wanted.values()].flatMap(({ name, value, source: level }) =>
    level === 'broker' && own.get(name)?.value !== value ? name : [],
  );
  const message = `Set these dynamic broker configs of the source here too: ${listSome(names)}.`;
  return names.length === 0 ? [] : [finding('not-carried-over', message)];
}

async function findKeptDeletions({ source, call }: FollowContext): Promise<Finding[]> {
  const names = new Set((await source.admin.topics.listDeleted(call)).map(({ name }) => name));
  const message = `Deleted topics do not move. Before a switch, undelete those that you need: ${listSome([...names])}.`;
  return names.size === 0 ? [] : [finding('not-carried-over', message)];
}

/** Metadata omits the topics that the mirror's user may not describe, also the internal ones. */
async function findHiddenTopics({ source, call }: FollowContext): Promise<Finding[]> {
  const described = await source.describeMoldau({ includeUsers: false }, call);
  const { topics } = await source.metadata('all', call);
  if (described?.errorCode === ErrorCode.NONE && topics.size >= described.topicCount) return [];
  return [
    finding('not-copied', "The mirror's user needs DESCRIBE on the source, and READ on all its topics."),
  ];
}

async function readStarts({ source, call }: FollowContext) {
  const { topics } = await source.metadata('all', call);
  const partitions = [...topics.values()].flatMap((topic) => (topic.isInternal ? [] : topic.partitions));
  const starts = await source.offsets(partitions, 'start', call);
  return partitions.map((at) => {
    const start = starts.get(partitionKey(at))!;
    if (start.ok) return { ...at, offset: start.offset };
    throw invalidRequest(`The start of ${at.topic}-${at.partition} is unknown. ${start.message}`);
  });
}

/** The source gets the mirror's own credentials for the reverse direction, which must lead here. */
async function fenceSource(
  { request }: CutOver,
  { source, target, mirror, call }: FollowContext,
  switchId: string,
): Promise<void> {
  const { name, definition, encryptedSource } = mirror;
  const { permit, dryRun } = request;
  const advertised = target.endpoints.map(formatAddress);
  const brokers = request.source?.brokers.filter((address) => advertised.includes(address)) ?? [];
  if (brokers.length === 0)
    throw invalidRequest(
      `The request names no address that this node advertises. Send the command to ${advertised.join(' or ')}.`,
    );
  const config = await decryptSourceConfig(target, name, encryptedSource);
  const reverse = sealForPermit(target, permit, toReverseSource(config, brokers));
  await alterMirror(
    source.cluster,
    { name, operation: 'fence', definition, source: reverse, permit, switchId, dryRun },
    call,
  ).catch((cause: unknown) => {
    const message = `The source cannot be fenced: ${describeError(cause)}`;
    throw new MirrorError(ErrorCode.INVALID_REQUEST, message, { cause });
  });
}

/** Reads the source's internal topics. Most of that happens before the fence. */
class CoordinatorLogs {
  readonly #reader: CoordinatorReader;
  readonly #positions = new Map<string, number>();
  #topics: readonly TopicMetadata[] = [];

  constructor(reader: CoordinatorReader) {
    this.#reader = reader;
  }

  async read({ source, call }: FollowContext, metadata: SiteMetadata): Promise<void> {
    const unreadable = (topic: string, reason: string): MirrorError =>
      invalidRequest(`The source's topic ${topic} cannot be read. ${reason} Run the command again.`);
    for (const { name, id } of this.#topics)
      if (metadata.topics.get(name)?.id !== id) throw unreadable(name, 'It was deleted.');
    this.#topics = [...metadata.topics.values()].filter(({ isInternal }) => isInternal);
    const partitions = this.#topics.flatMap((topic) => topic.partitions);
    const ranges = await source.ranges(partitions, call);
    await forEachConcurrent(partitions, CONCURRENT_READS, async (at) => {
      const range = ranges.get(partitionKey(at))!;
      if (!range.ok) throw unreadable(at.topic, range.message);
      let offset = this.#positions.get(partitionKey(at)) ?? range.start;
      for await (const batch of readBatches(source.reader(at, call), offset, range.end)) {
        this.#reader.add(at.topic, at.partition, batch);
        offset = batchNextOffset(batch, 0);
      }
      this.#positions.set(partitionKey(at), offset);
    });
  }

  finish(): CoordinatorTopic[] {
    return this.#topics.map(({ name, partitions }) =>
      this.#reader.finish(
        name,
        partitions.map(({ leaderEpoch }) => leaderEpoch),
      ),
    );
  }
}
