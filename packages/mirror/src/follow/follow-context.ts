// What the parts of a mirror's coordinator share, and the identity check that precedes their work.
import type { CallOptions } from '@moldau/client/admin';
import { ErrorCode } from '@moldau/protocol';
import type { DescribeMirrorsResponse } from '@moldau/protocol/messages/describe-mirrors';
import { type Mirror, MirrorError, type MirrorTarget } from '@moldau/protocol/mirror';
import type { Clock } from '@moldau/runtime';
import { askBrokers } from '../admin.ts';
import type { Site } from '../site/site.ts';
import type { Selection } from './selection.ts';

/** The context of work that must be possible without the source. */
export interface LocalContext {
  readonly mirror: Mirror;
  readonly selection: Selection;
  readonly target: MirrorTarget;
  /** A client of this cluster, with the brokers' identity. */
  readonly local: Site;
  readonly clock: Clock;
  readonly call: CallOptions;
}

export interface FollowContext extends LocalContext {
  readonly source: Site;
}

/** Lists the mirror's read-only topics. */
export const listMirroredTopics = ({ target, mirror }: Pick<LocalContext, 'target' | 'mirror'>): string[] =>
  [...target.image.mirroredTopics].flatMap(([topic, { mirror: owner }]) =>
    owner === mirror.name ? [topic] : [],
  );

/**
 * Resolves to the source's description if it is Moldau. The cluster id cannot show whether the source is this
 * cluster, because a standby shares it.
 *
 * @throws MirrorError if the source is this cluster, or KafkaError
 */
export async function identifySource({
  source,
  local,
  call,
}: Pick<FollowContext, 'source' | 'local' | 'call'>): Promise<DescribeMirrorsResponse | undefined> {
  const described = await source.describeMoldau(false, call);
  if (described === undefined) return undefined;
  // A broker that does not respond must not use up the time of the caller.
  const own = await askBrokers(local.cluster, false, { ...call, timeout: 2000 });
  if (described.processId === '' || own.every(({ processId }) => processId !== described.processId))
    return described;
  throw new MirrorError(
    ErrorCode.INVALID_REQUEST,
    "The source's address leads to this cluster itself. Give the mirror an address that always leads to the source.",
  );
}

/** Maps each topic that is a read-only copy in the source to the cluster id of that copy's source. */
export const listSourceCopies = (moldau: DescribeMirrorsResponse | undefined): ReadonlyMap<string, string> =>
  new Map(
    moldau?.mirrors.flatMap(({ topics, sourceClusterId }) =>
      topics.map(({ name }) => [name, sourceClusterId] as const),
    ),
  );
