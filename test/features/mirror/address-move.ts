// Moves the clients' address from Kafka to a promoted mirror, and observes which running clients continue.
// TCP proxies stand for DNS names or load balancers. Each cluster has a second listener, which does not move.
//
//   clients ==> bootstrap proxy ==> Kafka, then Moldau
//           ==> broker proxy    ==> Kafka, then Moldau or nothing
//
//   withhold responses -> block the proxies -> promote -> stop Kafka -> open the proxies to Moldau
import assert from 'node:assert/strict';
import { freePort, poll, TcpProxy, waitUntil } from '@moldau/runtime/test-support';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { print } from '../../harness/suite.ts';
import { checkCounts } from './checks.ts';
import { RunningClients } from './clients/running-clients.ts';
import type { Fixture } from './fixture.ts';
import { type Site, WAIT } from './site.ts';

const INPUT = 'input';
const STREAMS = 'kafka-streams';
const PRODUCERS = ['java', 'librdkafka', 'kafkajs', 'franz-go', 'moldau'].map((name) => `${name}-producer`);
const TRANSACTIONAL = ['java', 'franz-go', 'moldau'].map((name) => `${name}-transactional`);
const CONSUMERS = ['java-classic', 'java', 'librdkafka', 'kafkajs', 'franz-go', 'moldau'].map(
  (name) => `${name}-consumer`,
);
const ALL = [...PRODUCERS, ...TRANSACTIONAL, ...CONSUMERS, STREAMS];
const RECORDS_PER_PHASE = 20;
const PROBES = 'probes';
const PROBE_INTERVAL_MS = 100;

interface Layout {
  readonly keepsClusterId: boolean;
  readonly keepsBrokerId: boolean;
  /** If false, only the bootstrap address moves, and the target advertises an address of its own. */
  readonly keepsBrokerAddress: boolean;
}

/** The outcomes of the clients that may not continue. They are the same in every layout. */
const EXCEPTIONS: Readonly<Record<string, RegExp>> = {
  // Its default retries end after about ten seconds without a broker.
  'kafkajs-producer': /^continues|^fails with KafkaJSNumberOfRetriesExceeded/,
  // A mirror does not copy transactional ids.
  'java-transactional': /^fails with .*InvalidPidMappingException/,
  'franz-go-transactional': /^fails with INVALID_PRODUCER_(?:EPOCH|ID_MAPPING)/,
  // It repeats a transaction, unless the response to its commit was lost.
  'moldau-transactional': /^continues|^fails with .*the outcome of the commit is unknown/,
};

export const LAYOUTS = {
  'same-brokers': { keepsClusterId: true, keepsBrokerId: true, keepsBrokerAddress: true },
  'other-broker-ids': { keepsClusterId: true, keepsBrokerId: false, keepsBrokerAddress: true },
  'only-bootstrap': { keepsClusterId: true, keepsBrokerId: false, keepsBrokerAddress: false },
  'other-cluster-id': { keepsClusterId: false, keepsBrokerId: true, keepsBrokerAddress: true },
} as const satisfies Record<string, Layout>;

export async function addressMove(
  fixture: Fixture,
  layout: Layout,
): Promise<{ summary: string; violations: string[] }> {
  const kafkaPort = await freePort();
  const startProxy = async () =>
    fixture.cleanup.use(await TcpProxy.start({ host: '127.0.0.1', port: kafkaPort }));
  const proxies = [await startProxy(), await startProxy()] as const;
  const [bootstrap, advertised] = proxies.map(({ port }) => `127.0.0.1:${port}`) as [string, string];
  const { source, nodes } = await fixture.startKafka(
    1,
    ['listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT'],
    { bound: `CLIENTS://127.0.0.1:${kafkaPort}`, advertised: `CLIENTS://${advertised}` },
  );
  const { clusterId } = await source.admin.cluster.describe();
  const operators = `127.0.0.1:${await freePort()}`;
  const broker = await fixture.startBroker([
    `listeners=CLIENTS://:1,OPERATORS://${operators}`,
    'listener.security.protocol.map=CLIENTS:PLAINTEXT,OPERATORS:PLAINTEXT',
    `node.id=${layout.keepsBrokerId ? 0 : 7}`,
    ...(layout.keepsClusterId ? [`moldau.cluster.id=${clusterId}`] : []),
    ...(layout.keepsBrokerAddress
      ? [`advertised.listeners=CLIENTS://${advertised},OPERATORS://${operators}`]
      : []),
  ]);
  const target = fixture.connect(operators);
  assert.equal((await target.admin.cluster.describe()).clusterId === clusterId, layout.keepsClusterId);
  const topics = [INPUT, 'counts', ...PRODUCERS, ...TRANSACTIONAL];
  (await source.admin.topics.create(topics.map((topic) => ({ topic, partitions: 1 })))).orThrow();
  await target.mirror(['create', 'old', '--from', source.bootstrap]);

  const clients = fixture.cleanup.use(new RunningClients(bootstrap, INPUT));
  await clients.startOthers(fixture.directory);
  await clients.startJava(fixture.directory, [...ALL.filter((name) => name.startsWith('java-')), STREAMS]);
  await writeInput(source);
  await waitUntil(
    async () => (await listCaughtUp(source, RECORDS_PER_PHASE)).length === CONSUMERS.length,
    WAIT,
  );
  await checkCounts(source, INPUT);
  // The move comes before most consumers have committed these records.
  await Promise.all([clients.awaitProgress([...CONSUMERS, STREAMS]), writeInput(source)]);
  await clients.awaitProgress([...PRODUCERS, ...TRANSACTIONAL]);

  for (const proxy of proxies) proxy.pauseResponses();
  // Each producer will retry a batch that the source has stored.
  for (const name of PRODUCERS)
    await waitUntil(
      async () => (await source.offsets(name, 'latest'))[0]! > clients.events(name, 'ok').length,
      WAIT,
    );
  for (const proxy of proxies) proxy.block();
  const blockedAtMs = performance.now();
  await target.promote('old');
  const committed = await readCommitted(source);
  await nodes[0]!.kill();
  await writeInput(target);
  const progress = new Map(ALL.map((name) => [name, clients.events(name, 'ok').length]));
  for (const proxy of proxies.slice(0, layout.keepsBrokerAddress ? 2 : 1)) {
    proxy.target = { host: '127.0.0.1', port: broker.port };
    proxy.resumeResponses();
    proxy.open();
  }
  const outageSeconds = Math.round((performance.now() - blockedAtMs) / 1000);

  const outcomes = await awaitOutcomes(target, clients, progress);
  const violations: string[] = [];
  for (const name of ALL) {
    const outcome = outcomes.get(name)!;
    let detail = '';
    try {
      assert.match(outcome, EXCEPTIONS[name] ?? /^continues/);
      detail = await checkRecords(target, clients, name, outcome, committed.get(name)!);
    } catch (error) {
      violations.push(`${name}: ${(error as Error).message}`);
    }
    const errors = [...new Set(clients.events(name, 'error'))].map(
      (text) => `; reports ${text.slice(0, 150)}`,
    );
    print(`    ${name.padEnd(22)} ${outcome}${detail}${errors.slice(0, 3).join('')}`);
  }
  return { summary: `the address was down for ${outageSeconds} s`, violations };
}

/** Moves to a second node and back. No address moves, and no client may fail or repeat a record. */
export async function moveUnderClients(fixture: Fixture): Promise<{ summary: string; violations: string[] }> {
  // This is the default. The Java client discards its metadata when it loses its only broker (KIP-899), and
  // Kafka Streams stops if it has rejoined its group before the next refresh.
  const configs = ['group.initial.rebalance.delay.ms=3000'];
  const start = async (name: string, flags: readonly string[]): Promise<Site> =>
    fixture.connect(`127.0.0.1:${(await fixture.startBroker(configs, flags, name)).port}`);
  const first = await start('first', []);
  const second = await start('second', ['--move-from', first.bootstrap]);
  const topics = [INPUT, PROBES, 'counts', ...PRODUCERS, ...TRANSACTIONAL];
  (await first.admin.topics.create(topics.map((topic) => ({ topic, partitions: 1 })))).orThrow();
  const clients = fixture.cleanup.use(new RunningClients(first.bootstrap, INPUT));
  await clients.startOthers(fixture.directory);
  await clients.startJava(fixture.directory, [...ALL.filter((name) => name.startsWith('java-')), STREAMS]);
  const awaitProgress = () => Promise.all([clients.awaitProgress(ALL, RECORDS_PER_PHASE), writeInput(first)]);
  await awaitProgress();
  let pauseMs = 0;
  for (const target of [second, first]) {
    pauseMs = Math.max(pauseMs, await measurePause(first, () => target.switchHere()));
    await awaitProgress();
  }
  const pause = `writes paused for ${(pauseMs / 1000).toFixed(1)} s`;
  // The pause is only reported. If it is too long, a client gives up, and that is the violation.
  const violations: string[] = [];
  for (const name of ALL) {
    await checkRecords(first, clients, name, 'continues', Infinity).catch((error: unknown) =>
      violations.push(`${name}: ${(error as Error).message}`),
    );
    for (const text of new Set(clients.events(name, 'error')))
      print(`    ${name} reports ${text.slice(0, 150)}`);
  }
  return { summary: `${ALL.length} clients continued twice, and ${pause}`, violations };
}

/** Sends one record after the other during `action`. Returns the longest wait for an acknowledgement. */
async function measurePause({ kafka }: Site, action: () => Promise<void>): Promise<number> {
  await using producer = kafka.producer();
  const send = () => producer.send(PROBES, { value: '' });
  await send();
  const done = new AbortController();
  let longestMs = 0;
  const probe = async (): Promise<void> => {
    while (!done.signal.aborted) {
      const startMs = performance.now();
      await send();
      longestMs = Math.max(longestMs, performance.now() - startMs);
      await stimulusDelay(PROBE_INTERVAL_MS);
    }
  };
  await Promise.all([probe(), action().finally(() => done.abort())]);
  return longestMs;
}

const writeInput = (site: Site): Promise<void> =>
  site.write(
    INPUT,
    Array.from({ length: RECORDS_PER_PHASE }, (_, index) => String(index)),
  );

async function readCommitted({ admin }: Site): Promise<Map<string, number>> {
  const results = await admin.groups.committed(CONSUMERS);
  return new Map(Array.from(results, ({ item, value }) => [item, value?.[0]?.offset ?? 0]));
}

const listCaughtUp = async (site: Site, offset: number): Promise<string[]> =>
  [...(await readCommitted(site))].flatMap(([name, committed]) => (committed >= offset ? [name] : []));

/** A consumer continues if it commits the end of the input. Any other client must report new records. */
async function awaitOutcomes(
  target: Site,
  clients: RunningClients,
  progress: ReadonlyMap<string, number>,
): Promise<Map<string, string>> {
  const outcomes = new Map<string, string>();
  const startMs = performance.now();
  const findFailure = (name: string): string | undefined => clients.events(name, 'failed')[0]?.slice(0, 250);
  const hasAll = async (): Promise<boolean> => {
    const caughtUp = await listCaughtUp(target, 3 * RECORDS_PER_PHASE);
    for (const name of ALL.filter((each) => !outcomes.has(each))) {
      const added = clients.events(name, 'ok').length - progress.get(name)!;
      if (CONSUMERS.includes(name) ? caughtUp.includes(name) : added >= RECORDS_PER_PHASE)
        outcomes.set(name, `continues within ${Math.ceil((performance.now() - startMs) / 1000)} s`);
    }
    return ALL.every((name) => outcomes.has(name) || findFailure(name) !== undefined);
  };
  await poll(hasAll, { ...WAIT, intervalMs: 1000, progress: () => outcomes.size });
  for (const name of ALL) {
    const failure = findFailure(name);
    outcomes.set(name, failure === undefined ? (outcomes.get(name) ?? 'stalls') : `fails with ${failure}`);
  }
  return outcomes;
}

/**
 * No client may lose or duplicate a record, even if it fails. A consumer may only repeat records that it had
 * not committed on the source.
 */
async function checkRecords(
  target: Site,
  clients: RunningClients,
  name: string,
  outcome: string,
  committed: number,
): Promise<string> {
  const reported = [...clients.events(name, 'ok')];
  const continues = outcome.startsWith('continues');
  if (name === STREAMS) {
    if (continues) await checkCounts(target, INPUT);
    return '';
  }
  if (!CONSUMERS.includes(name)) {
    const values = (await target.records(name)).map(({ value }) => Number(value));
    assert.deepEqual(values, [...values.keys()]);
    assert(values.length >= reported.length, 'acknowledged records are missing');
    return '';
  }
  const offsets = reported.map((position) => Number(position.split(':')[1]));
  const distinct = [...new Set(offsets)];
  assert.deepEqual(distinct, [...distinct.keys()]);
  if (continues) assert.equal(distinct.length, 3 * RECORDS_PER_PHASE);
  const repeated = offsets.filter((offset, index) => offsets.indexOf(offset) < index);
  assert(
    repeated.every((offset) => offset >= committed),
    `it repeats offsets before ${committed}`,
  );
  return `, repeats ${repeated.length} uncommitted records`;
}
