import assert from 'node:assert/strict';
import { it } from 'node:test';
import { sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { DatabaseError } from './database.ts';
import { PrimaryFinder } from './primary-finder.ts';

const DELAYS_MS = { primary: 10, standby: 10, 'slow primary': 2000, silent: 3000 };
type Servers = Record<'a' | 'b' | 'c', keyof typeof DELAYS_MS>;
const SERVERS = (['a', 'b', 'c'] as const).map((name) => ({ name }));

function createFinder(servers: Servers) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock } = scheduler;
  const finder = new PrimaryFinder(clock, SERVERS);
  const closed: string[] = [];
  /** Returns the server or the error, the duration, and the servers in the order of the attempts. */
  const connect = async (
    run = (search: Promise<string>) => scheduler.run(search),
  ): Promise<[string, number, string]> => {
    const startMs = clock.monotonic();
    let attempts = '';
    const connecting = finder.connect(async ({ name }) => {
      attempts += name;
      const state = servers[name];
      await sleep(clock, DELAYS_MS[state]);
      if (!state.endsWith('primary')) throw new DatabaseError('UNAVAILABLE', `${name} is ${state}`);
      return { name, close: () => void closed.push(name) };
    });
    const result = await run(
      connecting.then(
        ({ name }) => name,
        (error: Error) => error.message,
      ),
    );
    return [result, clock.monotonic() - startMs, attempts];
  };
  return { scheduler, connect, closed };
}

it('follows the order of the URL at first, and then contacts only the last primary', async () => {
  const { connect } = createFinder({ a: 'silent', b: 'primary', c: 'primary' });
  assert.deepEqual(await connect(), ['b', 3010, 'ab']);
  assert.deepEqual(await connect(), ['b', 10, 'b']);
});

it('finds a standby that is promoted while the last primary is silent', async () => {
  const servers: Servers = { a: 'primary', b: 'standby', c: 'standby' };
  const { scheduler, connect } = createFinder(servers);
  await connect();
  servers.a = 'silent';
  scheduler.clock.setTimer(700, () => (servers.c = 'primary'));
  assert.deepEqual(await connect(), ['c', 1010, 'abcbc']);
});

it('lets one of several searches look for the promoted standby', async () => {
  const servers: Servers = { a: 'primary', b: 'standby', c: 'standby' };
  const { scheduler, connect } = createFinder(servers);
  await connect();
  Object.assign(servers, { a: 'silent', c: 'primary' });
  const results = await scheduler.run(Promise.all([1, 2].map(() => connect((search) => search))));
  assert.deepEqual(
    results.toSorted((a, b) => a[1] - b[1]),
    [
      ['c', 510, 'abc'],
      ['c', 520, 'ac'],
    ],
  );
});

it('fails with the error of each server once all have failed', async () => {
  const servers: Servers = { a: 'standby', b: 'primary', c: 'standby' };
  const { connect } = createFinder(servers);
  await connect();
  Object.assign(servers, { b: 'silent', c: 'silent' });
  assert.deepEqual((await connect()).slice(0, 2), ['a is standby; b is silent; c is silent', 3500]);
});

it('closes a connection that opens after another one', async () => {
  const servers: Servers = { a: 'primary', b: 'primary', c: 'standby' };
  const { scheduler, connect, closed } = createFinder(servers);
  await connect();
  servers.a = 'slow primary';
  assert.equal((await connect())[0], 'b');
  await scheduler.runFor(3000);
  assert.deepEqual(closed, ['a']);
});

it('rejects two primaries, but not two addresses of one', async () => {
  const finder = new PrimaryFinder(SimulatedScheduler.fromSeed(1).clock, SERVERS);
  const check = (instances: Record<string, string>): Promise<void> =>
    finder.requireOne(async ({ name }) => instances[name] ?? assert.fail('a standby'));
  await check({ a: 'same', c: 'same' });
  await assert.rejects(check({ a: 'former', c: 'promoted' }), {
    code: 'UNAVAILABLE',
    message: /writes: a, c\./,
  });
});
