// The table of operations, and the generator of sequences. An operation does what the guide or the error
// message advises, and nothing else. It begins under load.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describeMirrors } from '@moldau/mirror/admin';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { CLEAN_EXIT } from '@moldau/runtime/test-support';
import type { ServiceName } from '../../harness/killable-service.ts';
import type { Deployment, Host } from './deployment.ts';
import { checkDestinations, jobNumber } from './destinations.ts';
import { hostileVisitor } from './hostile-visitor.ts';
import { KINDS } from './ledger.ts';
import { PARTITIONS } from './project-file.ts';
import { serviceUrl, SINKS } from './sinks.ts';

interface Operation {
  readonly run: (deployment: Deployment) => Promise<void>;
  /** How often the generator picks it, relative to the others. */
  readonly weight: number;
  /** Whether it can follow these operations. Default: always. */
  readonly canFollow?: (earlier: readonly string[]) => boolean;
  readonly service?: ServiceName;
}

/** A day more than the default retention of records, offsets and transactional ids. */
export const IDLE_MS = 8 * 86_400_000;

const MIRROR_LOGIN =
  '--from-tls-ca secrets/ca.pem --from-sasl scram-sha-512 --from-sasl-user mirror ' +
  '--from-sasl-password-file mirror.password';
const MIRROR_ACLS = [
  ['topic', '*', ['read', 'describe-configs']],
  ['group', '*', ['describe', 'describe-configs']],
  ['cluster', 'kafka-cluster', ['describe', 'describe-configs', 'cluster-action']],
] as const;

const hasStandby = (earlier: readonly string[]): boolean =>
  earlier.findLast((name) => /^(?:failover|failback|restore)/.test(name)) !== 'failover';

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  'kill-primary': { weight: 2, run: (deployment) => killBroker(deployment, deployment.primary) },
  'kill-standby': {
    weight: 1,
    run: (deployment) => killBroker(deployment, deployment.standby),
    canFollow: hasStandby,
  },
  'kill-worker': { weight: 1, run: (deployment) => deployment.restartWorker() },
  'kill-shop': { weight: 1, run: killShop },
  'kill-services': { weight: 1, run: killServices },
  switch: { weight: 4, run: switchHosts, canFollow: hasStandby },
  failover: { weight: 4, run: failOver, canFollow: hasStandby },
  failback: { weight: 16, run: failBack, canFollow: (earlier) => !hasStandby(earlier) },
  restore: { weight: 3, run: restore },
  'restore-without-wal': { weight: 2, run: (deployment) => restore(deployment, releaseWal) },
  migrate: { weight: 2, run: migrate, service: 's3' },
  'alter-table': { weight: 4, run: alterTable },
  'recreate-topic': { weight: 2, run: recreateTopic },
  deploy: { weight: 4, run: deploy, canFollow: (earlier) => !earlier.includes('deploy') },
  'hostile-visitor': {
    weight: 4,
    run: hostileVisitor,
    canFollow: (earlier) => !earlier.includes('hostile-visitor'),
  },
  // A cluster uses the clock of PostgreSQL, which is not shifted. The idle week ends at the real time.
  idle: {
    weight: 3,
    run: idle,
    canFollow: (earlier) => !earlier.includes('idle') && !earlier.includes('migrate'),
  },
};

export function generateSequence(random: SeededRandom, length: number): string[] {
  const sequence: string[] = [];
  while (sequence.length < length) {
    const candidates = Object.entries(OPERATIONS)
      .filter(([, { canFollow }]) => canFollow?.(sequence) ?? true)
      .flatMap(([name, { weight }]) => Array.from({ length: weight }, () => name));
    sequence.push(candidates[random.integer(candidates.length)]!);
  }
  return sequence;
}

/** See "Creating the standby" in docs/operations/standby.md. */
export async function createStandby(deployment: Deployment): Promise<void> {
  const { primary, standby } = deployment;
  await using kafka = deployment.connect();
  const { clusterId } = await kafka.admin.cluster.describe();
  writeFileSync(join(deployment.options.directory, 'mirror.password'), 'mirror-secret');
  await kafka.admin.users.set({ user: 'mirror', password: 'mirror-secret' });
  for (const [resourceType, resourceName, operations] of MIRROR_ACLS)
    for (const operation of operations)
      await kafka.admin.acls.create({
        principal: 'User:mirror',
        permission: 'allow',
        operation,
        resourceType,
        resourceName,
      });
  await deployment.startBroker(
    standby,
    `--backup ${standby.disk}/backup --set moldau.cluster.id=${clusterId}`,
  );
  await deployment.moldau(
    `mirror create standby --standby --from ${primary.address} ${MIRROR_LOGIN}`,
    standby,
  );
}

/** Waits until a running standby reports that it has everything up to now. */
export async function awaitStandby(deployment: Deployment): Promise<void> {
  if (!isStandbyRunning(deployment)) return;
  const sinceMs = deployment.now();
  await using kafka = deployment.connect(deployment.standby);
  await using primary = deployment.connect();
  await deployment.eventually('the standby', async () => {
    const { topics, notices } = (await describeMirrors(kafka.cluster))[0]!;
    const point = notices.find(({ kind }) => kind === 'consistent-point');
    const isComplete = notices.every(({ kind }) => kind !== 'outside-point');
    assert(point && isComplete && parseTime(point.message, /(\d\S+Z)/) >= sinceMs, JSON.stringify(notices));
    for (const { name } of await primary.admin.topics.list()) {
      const topic = topics.find((each) => each.name === name);
      assert(
        topic?.partitions.every(({ state }) => state === 'running'),
        `${name} is not copied: ${JSON.stringify(topic)}`,
      );
    }
  });
}

function isStandbyRunning(deployment: Deployment): boolean {
  return deployment.process(deployment.standby.name).exit === undefined;
}

async function killBroker(deployment: Deployment, host: Host): Promise<void> {
  await deployment.process(host.name).kill();
  await deployment.startBroker(host);
}

async function killShop(deployment: Deployment): Promise<void> {
  await deployment.process('shop').kill();
  await deployment.startShop();
}

async function killServices({ options: { postgres, services } }: Deployment): Promise<void> {
  await Promise.all([
    postgres.kill().then(() => postgres.restart()),
    ...[...services.values()].map((service) => service.kill().then(() => service.start())),
  ]);
}

async function switchHosts(deployment: Deployment): Promise<void> {
  await deployment.moldau('mirror switch standby', deployment.standby);
  deployment.exchangeHosts();
  await deployment.runLoad();
  assert.deepEqual(deployment.findReports(/^shop: .* was not sent.*/).flat(), []);
}

async function failOver(deployment: Deployment): Promise<void> {
  const { standby, ledger } = deployment;
  const lostBefore = new Set(ledger.list('jobs', 'reported-lost'));
  deployment.process(standby.name).signal('SIGSTOP');
  await losePrimary(deployment, async () => {
    deployment.process(standby.name).signal('SIGCONT');
    const output = await deployment.moldau('mirror failover standby --yes', standby);
    deployment.exchangeHosts();
    return parseTime(output, /received after (\S+Z)/);
  });
  deployment.jobsAtRisk = ledger.list('jobs', 'reported-lost').filter((id) => !lostBefore.has(id));
}

async function failBack(deployment: Deployment): Promise<void> {
  const { primary, standby } = deployment;
  const file = `${deployment.newDisk()}/divergent.jsonl`;
  await deployment.startBroker(standby);
  await deployment.moldau(
    `mirror failback standby --from ${primary.address} ${MIRROR_LOGIN} --save ${file}`,
    standby,
  );
  const lines = readFileSync(join(deployment.options.directory, file), 'utf8').trimEnd().split('\n');
  const saved = lines.map((line) => JSON.parse(line) as { topic: string; value: string });
  const jobs = [...saved.filter(({ topic }) => topic === 'jobs'), ...(await deployment.topics.read('jobs'))];
  const unsaved = deployment.jobsAtRisk.filter((id) => !jobs.some((job) => jobNumber(job) === id));
  assert.deepEqual(unsaved, [], 'the failback has removed jobs without saving them');
}

/** Both hosts lose their data. See "Restoring" in docs/operations/continuous-backup.md. */
async function restore(deployment: Deployment, duringOutage?: Operation['run']): Promise<void> {
  const { primary, standby } = deployment;
  const sinceMs = deployment.now();
  await deployment.eventually('the backup', async () => {
    const elapsedMs = deployment.now() - sinceMs;
    const metrics = await deployment.readMetrics();
    const ageSeconds = Number(/^moldau_backup_age_seconds\S* (\S+)/m.exec(metrics)?.[1]);
    assert(ageSeconds * 1000 < elapsedMs, `it is ${ageSeconds} s old`);
  });
  const atMs = deployment.now();
  await losePrimary(deployment, async () => {
    await deployment.process(standby.name).kill();
    await duringOutage?.(deployment);
    const backup = `${primary.disk}/backup`;
    primary.disk = deployment.newDisk();
    standby.disk = deployment.newDisk();
    const output = await deployment.moldau(
      `restore ${backup} --data ${primary.disk}/data --at ${atMs} --takeover`,
    );
    await deployment.startBroker(primary);
    return parseTime(output, /as of (\S+Z)/);
  });
  await createStandby(deployment);
}

/** Deletes the newest orders, and advances the slot as the source does if the backup is too far behind. */
async function releaseWal(deployment: Deployment): Promise<void> {
  await deployment.sql('delete from orders where id in (select id from orders order by id desc limit 6)');
  const ownSlot = 'from pg_replication_slots where database = current_database()';
  await deployment.eventually('the slot to advance', async () => {
    await deployment.sql(`select pg_terminate_backend(active_pid, 5000) ${ownSlot}`);
    await deployment.sql(`select pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) ${ownSlot}`);
  });
}

/**
 * Lets a new schema and new inputs reach the sinks, and kills the primary.
 * @param recover returns the time after which the product has reported records as lost
 */
async function losePrimary(deployment: Deployment, recover: () => Promise<number>): Promise<void> {
  const { ledger, options } = deployment;
  const version = ++deployment.schemaVersion;
  await deployment.runLoad();
  for (const sink of options.sinks)
    await deployment.eventually(`new events in "${sink}"`, async () => {
      const rows = await SINKS[sink]!.read(options, 'events');
      assert(rows.some((row) => row['version'] === version));
    });
  await deployment.runLoad();
  await deployment.process(deployment.primary.name).kill();
  // The clients can fail with the primary, or keep running.
  const restartsShop = options.random.chance(0.5);
  if (restartsShop) await deployment.process('shop').kill();
  deployment.retriedEvents = restartsShop ? [] : ledger.list('events', 'pending');
  const restartsWorker = options.random.chance(0.5) && deployment.hasSeparateWorker;
  if (restartsWorker) await deployment.process('worker').kill();
  const lostAfterMs = await recover();
  // The database has acknowledged the payments, so the broker's report does not cover them.
  for (const kind of KINDS)
    if (kind !== 'payments') ledger.reportLoss(kind, (_, atMs) => atMs >= lostAfterMs);
  // A new schema must not get the id of the lost one. A running shop keeps writing that id.
  if (restartsShop) deployment.schemaVersion++;
  await Promise.all([restartsShop && deployment.startShop(), restartsWorker && deployment.startWorker()]);
}

function parseTime(output: string, pattern: RegExp): number {
  const time = pattern.exec(output)?.[1];
  assert(time !== undefined, `the report has no time: ${output}`);
  return Date.parse(time);
}

/** Moves to a cluster and back, while the clients run. See docs/operations/cluster.md. */
async function migrate(deployment: Deployment): Promise<void> {
  const { primary, options } = deployment;
  const database = `${options.name}_${primary.disk.replace('-', '_')}`;
  await options.postgres.sql(`create database ${database}`);
  const cluster = `${options.postgres.url(database)} --bucket s3://test/${database} --s3-endpoint ${serviceUrl(options, 's3')}`;

  assert.equal(await deployment.process(primary.name).terminate(), CLEAN_EXIT);
  await deployment.moldau(`migrate --from ${primary.disk}/data --to ${cluster}`);
  primary.disk = deployment.newDisk();
  await deployment.startBroker(primary, `--cluster ${cluster}`);
  await deployment.runLoad();
  await deployment.stopLoad();
  await checkDestinations(deployment);
  await deployment.runLoad();

  assert.equal(await deployment.process(primary.name).terminate(), CLEAN_EXIT);
  primary.disk = deployment.newDisk();
  await deployment.moldau(`migrate --from ${cluster} --to ${primary.disk}/data`);
  await deployment.startBroker(primary);
}

/** Changes the orders in ways that stream no rows. The worker is killed after one of the migrations. */
async function alterTable(deployment: Deployment): Promise<void> {
  const column = `c${deployment.schemaVersion}`;
  const migrations = [
    `alter table orders add ${column} int not null default 7`,
    'alter table orders alter id type bigint, alter total type bigint using total + 1',
    `alter table orders rename ${column} to ${column}_renamed`,
    `lock orders; create table next (like orders including all); insert into next select * from orders where id % 5 <> 0;
      drop table orders; alter table next rename to orders`,
  ];
  const killedAfter = deployment.options.random.integer(migrations.length);
  for (const [index, migration] of migrations.entries()) {
    await deployment.sql(migration);
    await deployment.runLoad();
    if (index === killedAfter) await deployment.restartWorker();
  }
}

/** Deletes `events` while its consumers run, and creates it again. */
async function recreateTopic(deployment: Deployment): Promise<void> {
  await deployment.stopLoad();
  deployment.mayShopStop = true;
  deployment.topics.keep('events');
  await using kafka = deployment.connect();
  await kafka.admin.topics.delete('events');
  await kafka.admin.topics.create({ topic: 'events', partitions: PARTITIONS });
  // The operator has asked for this loss. The ledger still requires what the last check has seen.
  deployment.ledger.reportLoss('events', () => true);

  const awaitShopExit = () =>
    deployment.eventually('the shop to stop', () => assert(deployment.process('shop').exit));
  await awaitShopExit();
  // The stream application has seen the moment without the topic, and asks for what has been done since.
  if (deployment.findReports(/^shop: STOPPED INVALID_TOPICS/).length > 0) {
    await deployment.startShop();
    await awaitShopExit();
  }
  const remedy = deployment.findReports(/^shop: STOPPED DATA_LOST.*?"moldau (.+?)"/)[0]?.[1];
  assert(remedy !== undefined, `the shop names no remedy: ${deployment.process('shop').log}`);
  await deployment.moldau(`${remedy} --yes`);
  deployment.mayShopStop = false;
  await deployment.startShop();
  // See "Stopped partitions" in docs/operations/standby.md.
  if (isStandbyRunning(deployment))
    await deployment.moldau('mirror delete-copy standby events --yes', deployment.standby);
}

/** Rolls out version 2 of the stream application. See docs/guides/streams/deployments.md. */
async function deploy(deployment: Deployment): Promise<void> {
  const awaitStart = (name: string) =>
    deployment.eventually(`the stream application of ${name}`, () =>
      assert(deployment.findReports(new RegExp(`^${name}: STREAM STARTED`)).length > 0),
    );
  deployment.streamVersion = 2;
  await deployment.startExtraInstance();
  await awaitStart('extra');
  // Both versions have tasks now.
  await deployment.runLoad();
  await killShop(deployment);
  await awaitStart('shop');
  assert.equal(await deployment.process('extra').terminate(), CLEAN_EXIT);
}

/** Lets the time pass in two steps, so that the processes can renew what they still need in between. */
async function idle(deployment: Deployment): Promise<void> {
  await deployment.stopLoad();
  await checkDestinations(deployment);
  await awaitStandby(deployment);
  for (const topic of [...KINDS, 'totals']) deployment.topics.keep(topic);
  if (deployment.streamVersion === 2) deployment.topics.keep('summary');
  await using kafka = deployment.connect();
  const listStableGroups = async (): Promise<string[]> =>
    (await kafka.admin.groups.list())
      .flatMap(({ group, state }) => (/^stable$/i.test(state!) ? group : []))
      .sort();
  const groups = await listStableGroups();
  for (let step = 0; step < 2; step++) {
    deployment.shiftClock(IDLE_MS / 2);
    await awaitStandby(deployment);
    await checkDestinations(deployment);
    await deployment.eventually('the members to rejoin', async () =>
      assert.partialDeepStrictEqual(await listStableGroups(), groups),
    );
  }
  await deployment.eventually('retention to empty a partition', async () => {
    const list = async (at: 'earliest' | 'latest') =>
      (await kafka.admin.offsets.list([{ topic: 'events', partition: 0, at }])).orThrow()[0]!.offset;
    assert.equal(await list('earliest'), await list('latest'));
  });
}
