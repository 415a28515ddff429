import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { ConnectorFailure, defineSource } from '../api/connector.ts';
import { nonEmptyString } from '../config/config-def.ts';
import { ConnectorChanges } from '../rest/connector-changes.ts';
import { ConnectorPlugins } from '../rest/connector-plugins.ts';
import { ConnectorViews } from '../rest/connector-views.ts';

/** Starts a worker whose collector records its starts and stops. It fails if its path is `/WORKER`. */
async function startWorker(simulation: SimulatedConnect, id: string, events: string[] = []) {
  const collector = defineSource({
    name: 'own',
    doc: '',
    configDef: { path: nonEmptyString('') },
    collectorPath: ({ path }) => path,
    async open({ config }) {
      if (config.path === `/${id}`) throw new ConnectorFailure('The port is in use.');
      events.push(`+${id}`);
      return { close: async () => void events.push(`-${id}`) };
    },
  });
  const worker = await simulation.startWorker([collector], { worker: id });
  const changes = new ConnectorChanges(worker, new ConnectorPlugins(worker), new ConnectorViews(worker));
  return {
    worker,
    changes,
    put: (path: string, name = 'collect') =>
      changes.put(name, { 'connector.class': 'own', path }, { replace: true }),
    tasks: () =>
      (worker.connectors.get('collect')?.slots ?? [])
        .map((_, task) => worker.taskState('collect', task)!)
        .map(({ worker_id, state }) => `${worker_id} ${state}`)
        .join(', '),
  };
}

test('every worker runs a collector, and no rebalance interrupts it', () =>
  SimulatedConnect.run(async (simulation) => {
    const events: string[] = [];
    const c = await startWorker(simulation, 'c', events);
    await c.put('/');
    await startWorker(simulation, 'b', events);
    const a = await startWorker(simulation, 'a', events);
    await simulation.sleep(5 * SECOND);
    assert.equal(c.tasks(), 'a RUNNING, b RUNNING, c RUNNING');
    await a.worker.close();
    simulation.isolate('b');
    await simulation.sleep(20 * SECOND);
    assert.equal(c.tasks(), 'c RUNNING');
    assert.deepEqual(events, ['+c', '+b', '+a', '-a']);
  }));

test('pausing, restarting, stopping and deleting a collector apply to every worker', () =>
  SimulatedConnect.run(async (simulation) => {
    const events: string[] = [];
    const { put, changes, tasks } = await startWorker(simulation, 'a', events);
    const { worker } = await startWorker(simulation, 'b', events);
    const expect = async (change: Promise<unknown>, ...expected: string[]): Promise<void> => {
      await change;
      await simulation.sleep(2 * SECOND);
      assert.deepEqual([events.splice(0).sort().join(''), tasks(), worker.collectors.state], expected);
    };
    const running = ['a RUNNING, b RUNNING', 'running'];
    const restart = { connector: 'collect', includeTasks: true, onlyFailed: false };
    await expect(put('/'), '+a+b', ...running);
    await expect(put('/'), '', ...running);
    await expect(changes.setTargetState('collect', 'PAUSED'), '-a-b', 'a PAUSED, b PAUSED', 'interrupted');
    await assert.rejects(put('/', 'second'), /path of the collector collect/);
    await expect(changes.setTargetState('collect', 'STARTED'), '+a+b', ...running);
    await expect(changes.restart({ ...restart, task: 1 }), '+b-b', ...running);
    await expect(changes.setTargetState('collect', 'STOPPED'), '-a-b', '', 'interrupted');
    await expect(changes.setTargetState('collect', 'STARTED'), '+a+b', ...running);
    await expect(changes.remove('collect', false), '-a-b', '', 'none');
  }));

test("reports another worker's failure, but never the status of the previous config", () =>
  SimulatedConnect.run(async (simulation) => {
    const { put, tasks, worker } = await startWorker(simulation, 'a');
    await startWorker(simulation, 'b');
    await put('/b');
    await simulation.sleep(2 * SECOND);
    assert.deepEqual([tasks(), worker.failedConnectors], ['a RUNNING, b FAILED', ['collect']]);
    simulation.isolate('b');
    await put('/');
    await simulation.sleep(2 * SECOND);
    assert.deepEqual([tasks(), worker.failedConnectors], ['a RUNNING, b UNASSIGNED', []]);
  }));
