import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HEALTH_CHECKS } from '../instrumentation/health/health-checks.ts';
import type { UnreachableBroker } from '../instrumentation/health/health-report.ts';
import type { StorageService } from '../storage/partition-log.ts';
import { ProcessHealth } from './process-health.ts';

function createFixture() {
  const timers = new Set<() => void>();
  const state = {
    nowMs: 0,
    holdsLease: true,
    isRemoved: false,
    unopened: [] as string[],
    leaders: [1, 1, 1],
    corruptIndex: -1,
    brokers: [1, 2],
    unreachable: [] as UnreachableBroker[],
    probes: 0,
    probe: async (_service: StorageService): Promise<string | undefined> => undefined,
  };
  const sources = {
    clock: {
      now: () => state.nowMs,
      monotonic: () => state.nowMs,
      setTimer: (_ms: number, fire: () => void) => (timers.add(fire), { cancel: () => timers.delete(fire) }),
    },
    holdsLease: () => state.holdsLease,
    probePeers: async () => state.unreachable,
    logs: {
      space: async () => ({ free: -1, total: -1 }),
      probeService: (service: StorageService) => (state.probes++, state.probe(service)),
    },
    metadata: {
      get image() {
        return {
          mirrors: new Map(),
          brokers: state.brokers,
          topics: new Map([['t', { id: 'id', partitions: state.leaders.map((leader) => ({ leader })) }]]),
        };
      },
    },
    partitions: {
      unopened: () => state.unopened,
      offlineError: (_id: string, index: number) =>
        index === state.corruptIndex ? new Error('corrupt') : undefined,
    },
  };
  const health = new ProcessHealth({ ...sources, owner: {} } as never, () => state.isRemoved);
  /** Requests a report, and times out the probes that have not finished. */
  const report = async () => {
    const reporting = health.report();
    await setImmediate();
    for (const fire of timers) fire();
    return (await reporting).problems;
  };
  return { state, health, report, problemIds: async () => (await report()).map(({ id }) => id) };
}

test('stays ready during a shared outage, until another broker confirms its removal', async () => {
  const { state, health, problemIds } = createFixture();
  Object.assign(state, { holdsLease: false, probe: async () => 'connection refused' });
  assert.deepEqual(await problemIds(), ['postgres', 'object_storage', 'lease']);
  assert.equal(health.notReadyReason, undefined);
  state.isRemoved = true;
  assert.equal(health.notReadyReason, 'removed from the cluster');
});

test('probes each service at most once in 10 seconds, and notices recovery', async () => {
  const { state, problemIds } = createFixture();
  state.probe = async (service) => (service === 'object_store' ? 'access denied' : undefined);
  assert.deepEqual(await problemIds(), ['object_storage']);
  Object.assign(state, { nowMs: 9999, probe: async () => undefined });
  assert.deepEqual([await problemIds(), state.probes], [['object_storage'], 2]);
  state.nowMs = 10_000;
  assert.deepEqual([await problemIds(), state.probes], [[], 4]);
});

test('reports the previous result while a probe hangs, and starts no second probe', async () => {
  const { state, problemIds } = createFixture();
  state.probe = async () => 'timed out';
  await problemIds();
  state.probe = () => new Promise(() => {});
  for (state.nowMs of [10_000, 20_000]) assert.deepEqual(await problemIds(), ['postgres', 'object_storage']);
  assert.equal(state.probes, 4);
});

test('reports an unreachable broker until the brokers change, unless PostgreSQL is the cause', async () => {
  const { state, report, problemIds } = createFixture();
  state.unreachable = [{ id: 2, address: 'b:9092', reason: 'connection refused' }];
  const [problem] = await report();
  assert.deepEqual([problem?.id, problem?.severity], ['peers', 'critical']);
  assert.match(problem!.message, /cannot reach broker 2 at b:9092: connection refused/);
  state.brokers = [1];
  assert.deepEqual(await problemIds(), []);
  Object.assign(state, { nowMs: 10_000, holdsLease: false });
  assert.deepEqual(await problemIds(), ['lease']);
  Object.assign(state, { nowMs: 20_000, holdsLease: true, probe: async () => 'timed out' });
  assert.deepEqual(await problemIds(), ['postgres', 'object_storage']);
});

test('counts leaderless and corrupt partitions as offline, and unopened ones after 10 seconds', async () => {
  const { state, report } = createFixture();
  Object.assign(state, { leaders: [-1, 1, 1], corruptIndex: 1, unopened: ['t-2'] });
  assert.equal((await report())[0]?.message, 'Partitions are offline: t-0, t-1.');
  state.nowMs = 10_000;
  assert.equal((await report())[0]?.message, 'Partitions are offline: t-2, t-0, t-1.');
});

test('exports a gauge for every check, and the expiry of each certificate', async () => {
  const { health } = createFixture();
  health.watchCertificate('SSL', () => 5000);
  health.watchServices(() => ({ httpValidUntilMs: 7000, registryError: 'No topic.' }));
  const series: string[] = [];
  await health.collect({ set: (...parts: unknown[]) => void series.push(parts.join(' ')) });
  assert.equal(
    series.filter((line) => line.startsWith('moldau_health_problem 0')).length,
    HEALTH_CHECKS.length - 2,
  );
  assert.deepEqual(series.slice(-13), [
    'moldau_health_problem 1 certificate',
    'moldau_health_problem 1 schema_registry',
    'moldau_health_problem 0 connect',
    'moldau_health_problem 0 connector',
    'moldau_health_problem 0 stalled_connector',
    'moldau_health_problem 0 sink_gap',
    'moldau_health_problem 0 dead_letters',
    'moldau_health_problem 0 retention_waits',
    'moldau_health_problem 0 backup',
    'moldau_health_problem 0 fence',
    'moldau_health_problem 0 drill',
    'moldau_tls_certificate_expiry_timestamp_seconds 5 SSL',
    'moldau_tls_certificate_expiry_timestamp_seconds 7 HTTP',
  ]);
});
