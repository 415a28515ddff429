// Keeps every cluster but one away from a destination. The destination stores its owner:
//
//     {"format":1,"cluster":"ID","epoch":0,"topicId":"ID"}
//
//     the owner is                     a cluster continues if
//     itself                           always. recovery/check-history.ts then distinguishes its copies.
//     not stored                       no history is there, or its log is the topic of one
//     another cluster                  its topic is a promoted copy of the owner's, and either has every
//                                      record of the destination, or has a higher owner epoch
//
// A higher epoch alone proves nothing, because any takeover of any cluster raises it to the current time.
//
// Invariants:
// - A cluster that is refused has changed nothing in the destination.
// - An unrelated cluster replaces the owner of an existing destination only through `takeOver`.

import { ConnectorFailure, RetriableError } from '../../api/connector.ts';
import type {
  Claimant,
  Destination,
  DestinationOwnership,
  ForeignDestination,
  Relation,
} from '../../api/destination-api.ts';
import { NotOwnerError } from '../../toolkit/not-owner-error.ts';

interface Owner {
  readonly format: number;
  readonly cluster: string;
  readonly epoch?: number | undefined;
  /** Identifies a copy of the topic while the destination has no record. */
  readonly topicId?: string | undefined;
  /** The previous owner. It can still have every record, but must not take the destination back. */
  readonly former?: string | undefined;
}

interface Verdict {
  readonly destination: Destination;
  readonly stored: string | undefined;
  /** The text that makes the cluster the owner. */
  readonly wanted: string;
  readonly foreign?: ForeignDestination;
}

interface Claim {
  readonly done: Promise<void>;
  readonly signal: AbortSignal;
  readonly epoch: number | undefined;
}

const FORMAT = 1;
const MAX_RACES = 5;

export class DestinationGuard implements DestinationOwnership {
  readonly #findDestinations: (topic: string) => readonly Destination[];
  /** The running claim of each topic. The partitions that are opened together wait for the same one. */
  readonly #claims = new Map<string, Claim>();

  constructor(findDestinations: (topic: string) => readonly Destination[]) {
    this.#findDestinations = findDestinations;
  }

  async claim(topic: string, cluster: Claimant, signal: AbortSignal): Promise<void> {
    for (let other = this.#claims.get(topic); other !== undefined; other = this.#claims.get(topic))
      try {
        await other.done;
        if (other.epoch === cluster.epoch) return;
      } catch (error) {
        if (!other.signal.aborted) throw error;
      }
    const done = this.#store(topic, cluster, signal, false).finally(() => this.#claims.delete(topic));
    this.#claims.set(topic, { done, signal, epoch: cluster.epoch });
    await done;
  }

  async findForeign(topic: string, cluster: Claimant, signal: AbortSignal): Promise<ForeignDestination[]> {
    return (await this.#judgeAll(topic, cluster, signal)).flatMap(({ foreign }) => foreign ?? []);
  }

  takeOver(topic: string, cluster: Claimant, signal: AbortSignal): Promise<void> {
    return this.#store(topic, cluster, signal, true);
  }

  async #store(topic: string, cluster: Claimant, signal: AbortSignal, takesOver: boolean): Promise<void> {
    for (let races = 0; races < MAX_RACES; races++) {
      const verdicts = await this.#judgeAll(topic, cluster, signal);
      const foreign = verdicts.find((verdict) => verdict.foreign !== undefined)?.foreign;
      if (foreign !== undefined && !takesOver) throw new NotOwnerError(foreign.reason);
      const due = verdicts.filter(({ stored, wanted }) => stored !== wanted);
      for (const { destination, stored, wanted } of due)
        await destination.replaceOwner(stored, wanted, signal);
      if (due.length > 0) continue;
      for (const { destination } of verdicts) await destination.onOwned?.(cluster, signal);
      return;
    }
    throw new RetriableError(`Another cluster keeps claiming the destination of the topic ${topic}.`);
  }

  async #judgeAll(topic: string, cluster: Claimant, signal: AbortSignal): Promise<Verdict[]> {
    const verdicts: Verdict[] = [];
    for (const destination of this.#findDestinations(topic))
      verdicts.push(await judge({ destination, topic, cluster, signal }));
    // A stored owner is the most exact reason for a rejection.
    return verdicts.sort((a, b) => Number(a.stored === undefined) - Number(b.stored === undefined));
  }
}

interface Request {
  readonly destination: Pick<Destination, 'readHistory'>;
  readonly topic: string;
  readonly cluster: Claimant;
  readonly signal: AbortSignal;
}

/** Whether a destination has records, and all are from another topic than the cluster's. */
export async function hasOnlyUnrelatedRecords(request: Request): Promise<boolean> {
  let hasRecords = false;
  for await (const relation of listRelations(request)) {
    if (relation !== 'unrelated') return false;
    hasRecords = true;
  }
  return hasRecords;
}

async function judge(request: Request & { readonly destination: Destination }): Promise<Verdict> {
  const { destination, topic, cluster, signal } = request;
  const { epoch } = cluster;
  const id = await cluster.readId();
  const stored = await destination.readOwner(signal);
  const owner = stored === undefined ? undefined : parseOwner(stored, destination);
  if (owner?.cluster === id) {
    const wanted = (epoch ?? -1) > (owner.epoch ?? -1) ? JSON.stringify({ ...owner, epoch }) : stored!;
    return { destination, stored, wanted };
  }
  const { id: topicId } = await cluster.describeTopic(topic);
  const next: Owner = { format: FORMAT, cluster: id, epoch, topicId, former: owner?.cluster };
  const verdict = { destination, stored, wanted: JSON.stringify(next) };
  const mayContinue =
    owner === undefined ? !(await hasOnlyUnrelatedRecords(request)) : await isSuccessor(request, owner, next);
  if (mayContinue || (await destination.exists?.(signal)) === false) return verdict;
  const { name, remedy } = destination;
  const reason =
    `Another cluster${owner === undefined ? '' : `, with the id ${owner.cluster},`} owns ${name}. ${remedy} ` +
    'If this cluster replaces the other one for good, run "moldau apply --takeover".';
  return { ...verdict, foreign: { name, reason } };
}

/** Whether the cluster continues the owner's topic under another cluster id, as a promoted mirror does. */
async function isSuccessor(request: Request, owner: Owner, { cluster, epoch, topicId }: Owner) {
  const relations = new Set<Relation>();
  for await (const relation of listRelations(request)) relations.add(relation);
  const isCopy =
    relations.has('intact') ||
    relations.has('changed') ||
    (topicId !== undefined && topicId === owner.topicId);
  if (!isCopy || (await request.cluster.isMirrored(request.topic))) return false;
  const isComplete = !relations.has('changed') && !relations.has('unrelated');
  if (epoch === undefined) return isComplete;
  const ownerEpoch = owner.epoch ?? -1;
  return epoch > ownerEpoch || (epoch === ownerEpoch && isComplete && cluster !== owner.former);
}

async function* listRelations({ destination, topic, cluster, signal }: Request): AsyncGenerator<Relation> {
  const { partitions } = await cluster.describeTopic(topic);
  // The owner's topic can have more partitions than this cluster's.
  for (let partition = 0; ; partition++) {
    const history = await destination.readHistory(partition, signal);
    if (history === undefined && partition >= partitions) return;
    const relation = history === undefined ? undefined : await cluster.compare({ topic, partition }, history);
    if (relation !== undefined) yield relation;
  }
}

/** @throws ConnectorFailure */
function parseOwner(text: string, { name }: Destination): Owner {
  let owner: Partial<Owner> | undefined | null;
  try {
    owner = JSON.parse(text) as Partial<Owner> | null;
  } catch {
    owner = undefined;
  }
  if (owner?.format === FORMAT && typeof owner.cluster === 'string' && Number.isSafeInteger(owner.epoch ?? 0))
    return owner as Owner;
  throw new ConnectorFailure(
    `The stored owner of ${name}, ${JSON.stringify(text.slice(0, 60))}, does not have the format ${FORMAT}. ` +
      'Nothing was changed. Use the Moldau version that wrote it, or delete it.',
  );
}
