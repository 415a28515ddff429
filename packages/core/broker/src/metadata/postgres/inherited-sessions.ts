// Cleans up a copy of a cluster's database by removing the sessions (one per broker process) and brokers that
// it inherited from the original. The original's brokers are still running at the addresses in the copied
// metadata. If they stayed in that metadata, clients and brokers of the copy would connect to the original
// cluster.
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { Queries, Statement } from '../../storage/postgres/database.ts';
import { planMembershipChange } from '../controller/membership.ts';
import type { PostgresMetadataStore } from './postgres-metadata-store.ts';
import { deleteSessions, type SessionInfo } from './sessions.ts';

const POLL_MS = 250;
/**
 * The maximum time to wait for leases to expire. The limit is needed because the copy's clock can lag behind
 * the original's, which makes leases look longer than they are.
 */
const MAX_WAIT_MS = 60_000;

type SessionRow = Omit<SessionInfo, 'directory'>;

const SESSIONS: Statement = {
  name: '',
  text: `
    select id, host, broker_ids as "brokerIds", renewals, lease_end < clock_timestamp() as ended from sessions`,
};

export interface ClassifiedSessions {
  /** The sessions that renew their lease in this database. */
  readonly live: readonly SessionRow[];
  /** The sessions that did not renew their lease, and therefore belong to the original cluster. */
  readonly inherited: readonly SessionRow[];
}

/**
 * Separates live sessions from inherited ones, by waiting until each session has either renewed its lease or
 * let it expire.
 * @throws DatabaseError
 */
export async function classifySessions(database: Queries, clock: Clock): Promise<ClassifiedSessions> {
  const deadline = clock.monotonic() + MAX_WAIT_MS;
  let sessions = await database.query<SessionRow>(SESSIONS);
  const before = new Map(sessions.map(({ id, renewals }) => [id, renewals]));
  const isLive = ({ id, renewals }: SessionRow): boolean => renewals > (before.get(id) ?? -1);
  while (sessions.some((session) => !session.ended && !isLive(session)) && clock.monotonic() < deadline) {
    await sleep(clock, POLL_MS);
    sessions = await database.query<SessionRow>(SESSIONS);
  }
  return { live: sessions.filter(isLive), inherited: sessions.filter((session) => !isLive(session)) };
}

/**
 * Ends the sessions and removes their brokers from the metadata.
 * @throws MetadataError (rejects)
 */
export async function endSessions(
  metadata: PostgresMetadataStore,
  sessions: readonly SessionRow[],
): Promise<void> {
  if (sessions.length === 0) return;
  const ids = new Set(sessions.flatMap(({ brokerIds }) => brokerIds));
  await metadata.propose(
    (image) => {
      const remaining = [...image.brokers.values()].filter(({ id }) => !ids.has(id));
      return { changes: planMembershipChange(image, remaining, { rebalance: false }), response: undefined };
    },
    async (queries) => {
      await deleteSessions(queries, sessions, 'stopped');
    },
  );
}
