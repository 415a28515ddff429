import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StoredConnector } from './config-store.ts';
import { connectorKey, StoredStates, taskKey } from './status-store.ts';

const SHOP: StoredConnector = { name: 'shop', config: {}, revision: 1, targetState: 'STARTED', slots: [0] };
const FAILED = { state: 'FAILED', worker_id: 'a', revision: 1 };

test("does not report the state of a task's earlier config", () => {
  const states = new StoredStates();
  states.apply(taskKey('shop', 0), FAILED);
  assert.equal(states.currentTask(SHOP, 0)?.state, 'FAILED');
  assert.equal(states.currentTask({ ...SHOP, revision: 2 }, 0)?.state, 'UNASSIGNED');
});

test("does not report the failure of a connector's earlier config", () => {
  const states = new StoredStates();
  states.apply(connectorKey('shop'), FAILED);
  assert.equal(states.currentConnector(SHOP)?.state, 'FAILED');
  assert.equal(states.currentConnector({ ...SHOP, revision: 2 })?.state, 'UNASSIGNED');
});
