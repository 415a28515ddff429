import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TopicEntry } from '../runtime/compacted-topic.ts';
import {
  configRecord,
  type RestartRequest,
  restartRecord,
  StoredConnectors,
  targetRecord,
  tasksRecord,
} from './config-store.ts';

const FILE = { 'connector.class': 'lines', file: 'x', topics: 'a' };

function applyAll(records: readonly TopicEntry[], isReplay = false): [StoredConnectors, RestartRequest[]] {
  const restarts: RestartRequest[] = [];
  const connectors = new StoredConnectors({
    restart: (request) => restarts.push(request),
    setLogLevel: () => {},
  });
  for (const [key, value] of records) connectors.apply(key, JSON.parse(JSON.stringify(value)), isReplay);
  return [connectors, restarts];
}

void test('a connector exists from its config record until its deletion, whatever its name', () => {
  const name = 'commit-connector-a b';
  const created = [targetRecord(name, 'STOPPED'), tasksRecord(name, [3, 0]), configRecord(name, FILE)];
  assert.deepEqual(applyAll(created.slice(0, 2))[0].all, []);
  assert.deepEqual(applyAll(created)[0].all, [{ name, config: FILE, targetState: 'STOPPED', slots: [3, 0] }]);
  const recreated = [
    ...created,
    configRecord(name, null),
    targetRecord(name, null),
    tasksRecord(name, null),
    created[2]!,
  ];
  assert.deepEqual(applyAll(recreated)[0].get(name), {
    name,
    config: FILE,
    targetState: 'STARTED',
    slots: [],
  });
});

void test('reads the records that Kafka Connect workers wrote', () => {
  const [connectors] = applyAll([
    ['session-key', { key: 'c2VjcmV0', algorithm: 'HmacSHA256', 'creation-timestamp': 1 }],
    ['connector-file', { properties: FILE }],
    [
      'task-file-0',
      { properties: { ...FILE, 'task.class': 'org.apache.kafka.connect.file.FileStreamSinkTask' } },
    ],
    ['commit-file', { tasks: 1 }],
    ['target-state-file', { state: 'PAUSED', 'state.v2': 'STOPPED' }],
    ['target-state-old', { state: 'PAUSED' }],
    ['connector-old', { properties: FILE }],
  ]);
  assert.deepEqual(connectors.all, [
    { name: 'file', config: FILE, targetState: 'STOPPED', slots: [] },
    { name: 'old', config: FILE, targetState: 'PAUSED', slots: [] },
  ]);
});

void test('applies a restart request when it is new, but not on replay', () => {
  const request = { connector: 'a', includeTasks: true, onlyFailed: false, task: 2 };
  assert.deepEqual(applyAll([restartRecord(request)])[1], [request]);
  assert.deepEqual(applyAll([restartRecord(request)], true)[1], []);
});
