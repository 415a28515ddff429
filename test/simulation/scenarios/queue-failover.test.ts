// Measures how long the operations of a queue pause while its leaders move. Simulated time omits the work of
// a new leader, which job-stores.test.ts covers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queue } from '@moldau/client';
import { RegistryServer } from '@moldau/registry/server';
import { createInThreadAnalyzer } from '@moldau/schemas/analyzer/in-thread-analyzer';
import { SECOND, simulate, type World } from '../world.ts';

/** An operation has several requests, and each can find that the new leader is not ready yet. */
const MARGIN_MS = 250;
/** The registry has its own client. During an outage, each client refreshes its metadata this often. */
const REFRESH_INTERVAL_MS = 1200;

/** Repeats each operation during `event`, and returns the longest duration of each. */
async function measure<Name extends string>(
  world: World,
  operations: Record<Name, () => Promise<unknown>>,
  event: () => Promise<void>,
): Promise<Record<Name, number>> {
  const ended = new AbortController();
  const repeat = async ([name, operation]: [string, () => Promise<unknown>]) => {
    let longestMs = 0;
    while (!ended.signal.aborted) {
      const startMs = world.clock.monotonic();
      await operation();
      longestMs = Math.max(longestMs, world.clock.monotonic() - startMs);
      await world.sleep(50);
    }
    return [name, Math.round(longestMs)] as const;
  };
  const results = Promise.all(Object.entries<() => Promise<unknown>>(operations).map(repeat));
  await world.sleep(SECOND);
  await event();
  await world.sleep(2 * SECOND);
  ended.abort();
  return Object.fromEntries(await results) as Record<Name, number>;
}

function startRegistry(world: World): (subject: string) => Promise<void> {
  const { connectOptions: connection, runtime } = world.spawn('registry');
  const ignore = (): void => {};
  const server = new RegistryServer({
    connection,
    topic: '_schemas',
    clock: runtime.clock,
    analyzer: createInThreadAnalyzer(),
    logger: { info: ignore, warn: ignore, error: ignore },
  });
  return async (subject) => {
    const { status } = await server.handle({
      method: 'POST',
      target: `/subjects/${subject}/versions`,
      headers: { 'content-type': 'application/json' },
      body: Buffer.from(JSON.stringify({ schema: '"int"' })),
      caller: { user: undefined, clientAddress: '127.0.0.1' },
    });
    assert.equal(status, 200);
  };
}

for (const seed of [1, 2])
  test(`the operations of a queue pause about as long as a plain send, seed ${seed}`, () =>
    simulate({ engine: 'cluster', brokers: 3, seed }, async (world) => {
      const kafka = world.connect();
      const jobs = queue(kafka, 'jobs');
      await jobs.add(0, { id: 'first', delay: 1 });
      const producer = kafka.producer();
      const register = startRegistry(world);
      await register('first');
      let count = 0;
      const operations = {
        send: () => producer.send('jobs.ids', { key: 'other', value: 'a' }),
        addWithId: () => jobs.add(0, { id: String(count++) }),
        get: () => jobs.get('first'),
        counts: () => jobs.counts(),
        addDelayed: () => jobs.add(0, { id: String(count++), delay: 60 * SECOND }),
        repeats: () => jobs.repeats(),
        register: () => register(`subject-${count++}`),
      };
      const findLeader = (): number => kafka.cluster.image.topics.get('jobs.ids')!.partitions[0]!.leader;
      const stopped = findLeader();
      const events = {
        stop: () => world.brokers.stop(stopped),
        join: () => world.brokers.start(stopped),
        crash: async () => world.brokers.crash(findLeader()),
      };
      for (const [name, event] of Object.entries(events)) {
        const pauses = await measure(world, operations, event);
        const { send, register: registration, ...others } = pauses;
        const message = `${name}: ${JSON.stringify(pauses)}`;
        assert.ok(Math.max(...Object.values(others)) <= send + MARGIN_MS, message);
        assert.ok(registration <= send + (name === 'crash' ? REFRESH_INTERVAL_MS : MARGIN_MS), message);
      }
    }));
