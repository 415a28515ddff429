import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Client, QueryResult } from 'pg';
import { type CheckedConnection, hasOwnSession } from './has-own-session.ts';

/** A way to a server. `backendOf` returns the process ID that serves the next request of a connection. */
function createRoute(backendOf: (connection: number) => number, keyOf = (_connection: number) => -1) {
  const counts = { opened: 0, open: 0, maxOpen: 0 };
  const server = { name: 'db', routes: [] };
  const connect = async (): Promise<CheckedConnection> => {
    const id = counts.opened++;
    counts.maxOpen = Math.max(counts.maxOpen, ++counts.open);
    return {
      client: { processID: keyOf(id) } as unknown as Client,
      run: async () => [{ rows: [] }, { rows: [{ pid: backendOf(id) }] }] as QueryResult[],
      close: () => void counts.open--,
    };
  };
  return { counts, check: async () => await hasOwnSession(server, await connect(), connect) };
}

test('accepts a direct connection without opening another', async () => {
  const { check, counts } = createRoute(
    (id) => id,
    (id) => id,
  );
  assert.equal(await check(), true);
  assert.equal(counts.opened, 1);
});

test('accepts own sessions behind foreign cancel keys, and compares them once for a server', async () => {
  const { check, counts } = createRoute((id) => id);
  assert.equal(await check(), true);
  const { opened, open, maxOpen } = counts;
  assert.deepEqual({ open, maxOpen }, { open: 1, maxOpen: 3 });
  assert.equal(await check(), true);
  assert.equal(counts.opened, opened + 1);
});

test('accepts a pool in session mode that reuses the session of a closed connection', async () => {
  assert.equal(await createRoute((id) => (id === 0 ? 0 : 1 + (id % 2))).check(), true);
});

test('refuses up to 8 idle poolers behind a load balancer, which each lend one session', async () => {
  for (let poolers = 1; poolers <= 8; poolers++) {
    const { check, counts } = createRoute((id) => id % poolers);
    assert.equal(await check(), false, `${poolers} poolers`);
    assert.equal(counts.open, 1);
  }
  assert.equal(await createRoute((id) => Math.min(id, 1)).check(), false);
});

test('refuses a pooler that rotates any number of sessions', async () => {
  for (let sessions = 2; sessions <= 50; sessions++) {
    let requests = 0;
    assert.equal(await createRoute(() => requests++ % sessions).check(), false, `${sessions} sessions`);
  }
});

test('compares again after an error and after a negative result', async () => {
  let backendOf = (id: number): number => (id === 0 ? 0 : assert.fail('unreachable'));
  const { check, counts } = createRoute((id) => backendOf(id));
  await assert.rejects(check(), /unreachable/);
  assert.equal(counts.open, 1);
  backendOf = () => 0;
  assert.equal(await check(), false);
  backendOf = (id) => id;
  assert.equal(await check(), true);
});
