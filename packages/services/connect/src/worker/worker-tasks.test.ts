import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { createLogger } from '@moldau/client/logger';
import { sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import type { RunningConnector } from '../lifecycle/running-connector.ts';
import { TaskScope } from '../runtime/task-scope.ts';
import { type TaskSpec, WorkerTasks } from './worker-tasks.ts';

const STOP_MS = 1000;

const spec = (name: string, task = 0, connector = 'shop'): TaskSpec => ({
  connector,
  task,
  config: { name },
  revision: 1,
  isCollector: false,
});

/** Starts tasks that take STOP_MS to stop. The one named `broken` cannot be opened. */
async function start(...specs: readonly TaskSpec[]) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const events: string[] = [];
  const logger = createLogger(() => {});
  const tasks = new WorkerTasks({
    createScope: () => new TaskScope(scheduler.clock, logger),
    async open({ config: { name } }, { signal }) {
      events.push(`open ${name}`);
      if (name === 'broken') throw new Error('broken');
      const ended = once(signal, 'abort')
        .then(() => sleep(scheduler.clock, STOP_MS))
        .then(() => void events.push(`stopped ${name}`));
      return { ended, status: () => ({ state: 'running' }) } as unknown as RunningConnector;
    },
    onStateChange() {},
  });
  const newEvents = (): Promise<string[]> => scheduler.runFor(5 * STOP_MS).then(() => events.splice(0));
  tasks.reconcile(specs);
  await newEvents();
  return { tasks, events, newEvents };
}

test('opens a reconfigured task only after its previous instance has stopped', async () => {
  const { tasks, newEvents } = await start(spec('old'));
  tasks.reconcile([spec('new')]);
  assert.deepEqual(await newEvents(), ['stopped old', 'open new']);
});

test('never opens a task that was removed before it could start', async () => {
  const { tasks, newEvents } = await start();
  tasks.reconcile([spec('removed')]);
  tasks.reconcile([]);
  assert.deepEqual(await newEvents(), []);
});

test('stop() also waits for a task that was already stopping', async () => {
  const { tasks, events, newEvents } = await start(spec('a'));
  tasks.reconcile([]);
  void tasks.stop(() => true).then(() => events.push('resolved'));
  assert.deepEqual(await newEvents(), ['stopped a', 'resolved']);
});

for (const [request, expected] of [
  [{ includeTasks: false }, []],
  [{ onlyFailed: true }, ['open broken']],
  [{ task: 0 }, ['stopped a', 'open a']],
] as const)
  test(`a request with ${JSON.stringify(request)} restarts only the tasks that it selects`, async () => {
    const { tasks, newEvents } = await start(spec('a'), spec('broken', 1), spec('other', 0, 'other'));
    tasks.restart({ connector: 'shop', includeTasks: true, onlyFailed: false, ...request });
    assert.deepEqual(await newEvents(), expected);
  });
