// Converts the metadata log in the tables `metadata`, `changes` and `metadata_snapshot`. The steps in
// ../metadata/ convert the JSON, apart from the connection configs of mirrors, which need the secrets key:
//
//   derived secret     HMAC-SHA256(secrets key, "derived secret"), in base64url
//   version 1          encrypted with HMAC-SHA256(derived secret, "mirror")
//   from version 2     encrypted with HMAC-SHA256(derived secret, "stored secrets")
//
// Invariants:
// - Each row keeps its version and its ID, which the data directories have recorded.
// - A partition's row has the leader epoch of the metadata.
import { createHmac } from 'node:crypto';
import { aesGcmCipher } from '@moldau/runtime/value-cipher';
import { migrateChanges, migrateSnapshot, planFinalChanges } from '../metadata/migrate-metadata.ts';
import type { Change } from '../metadata/stored-metadata.ts';
import { type ClusterContext, startTask } from './cluster-context.ts';

const CHANGES_PER_PAGE = 100;
/** Ends a config that was set while the broker was exposed. Decryption ignores it. */
const UNTRUSTED_MARK = '!';

const APPEND = `
  with added as (
    insert into changes (version, change_id, previous_id, changes)
    select version + $1, $2, change_id, $3 from metadata
  )
  update metadata set version = version + $1, change_id = $2`;

const RAISE_EPOCHS = `
  update partitions p set leader_epoch = raised.epoch
  from unnest($1::text[], $2::int[], $3::int[]) as raised (topic_id, partition, epoch)
  where p.topic_id = raised.topic_id and p.partition = raised.partition`;

const COUNT_SIZES = `
  update metadata set snapshot_size = length(s.image),
    change_size = (select coalesce(sum(length(changes)), 0) from changes where version > s.version)
  from metadata_snapshot s`;

interface NamedTopic {
  readonly name: string;
  readonly id: string;
}

type Reviver = (this: unknown, field: string, value: unknown) => unknown;

/**
 * @param from the version of the metadata
 * @param secretsKey undefined if the cluster has none
 */
export async function migrateClusterMetadata(
  context: ClusterContext,
  from: 1 | 2,
  secretsKey: Uint8Array | undefined,
): Promise<void> {
  const { query, clock, logger } = context;
  const report = startTask(context, 'convert the metadata');
  const notices = new Set<string>();
  const notify = (notice: string): void => void notices.add(notice);
  const reviver =
    from === 1 && secretsKey !== undefined ? encryptMirrorsAgain(context, secretsKey) : undefined;
  const [stored] = await query<{ version: number; image: string }>(
    'select version, image from metadata_snapshot',
  );
  if (stored === undefined) return;
  const snapshot = JSON.parse(stored.image, reviver) as { readonly topics: readonly NamedTopic[] };
  await query('update metadata_snapshot set image = $1', [
    JSON.stringify(migrateSnapshot(snapshot, from, notify)),
  ]);
  const laterChanges: Change[] = [];
  for (let after = -1, done = 0; ; report(done)) {
    const rows = await query<{ version: number; changes: string }>(
      'select version, changes from changes where version > $1 order by version limit $2',
      [after, CHANGES_PER_PAGE],
    );
    if (rows.length === 0) break;
    for (const { version, changes: text } of rows) {
      const changes = JSON.parse(text, reviver) as Change[];
      if (version > stored.version) for (const change of changes) laterChanges.push(change);
      const converted = JSON.stringify(migrateChanges(changes, from, notify));
      if (converted !== text)
        await query('update changes set changes = $2 where version = $1', [version, converted]);
    }
    after = rows.at(-1)!.version;
    done += rows.length;
  }
  const created = laterChanges.filter(({ kind }) => kind === 'topic-created') as unknown as NamedTopic[];
  const final = planFinalChanges(snapshot, laterChanges, clock.now(), notify) as Change[];
  if (final.length > 0) await append(context, final, [...snapshot.topics, ...created]);
  await query(COUNT_SIZES);
  for (const notice of notices)
    logger.warn({ event: 'cluster.migration_notice', notice }, 'the migration has changed the metadata');
}

/** @param topics a later entry replaces an earlier one of the same name */
async function append(
  { query, random }: ClusterContext,
  changes: readonly Change[],
  topics: readonly NamedTopic[],
): Promise<void> {
  const changeId = Buffer.from(random.bytes(16)).toString('base64url');
  await query(APPEND, [changes.length, changeId, JSON.stringify(changes)]);
  const ids = new Map(topics.map(({ name, id }) => [name, id]));
  const raised = changes.filter((change) => change.kind === 'partition-changed');
  await query(RAISE_EPOCHS, [
    raised.map(({ topic }) => ids.get(topic)!),
    raised.map(({ partition }) => partition),
    raised.map(({ state }) => state.leaderEpoch),
  ]);
}

/** Returns a reviver for `JSON.parse`. It leaves a config unchanged if it cannot decrypt it. */
function encryptMirrorsAgain({ random }: ClusterContext, secretsKey: Uint8Array): Reviver {
  const derived = createHmac('sha256', secretsKey).update('derived secret').digest('base64url');
  const createCipher = (use: string) =>
    aesGcmCipher(createHmac('sha256', derived).update(use).digest(), random);
  const former = createCipher('mirror');
  const current = createCipher('stored secrets');
  return function (field, value) {
    if (field !== 'encryptedSource' || typeof value !== 'string') return value;
    const { name } = this as { readonly name?: unknown };
    if (typeof name !== 'string') return value;
    const text = former.decrypt(name, value);
    if (text === value) return value;
    return current.encrypt(name, text) + (value.endsWith(UNTRUSTED_MARK) ? UNTRUSTED_MARK : '');
  };
}
