import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { ConnectorFailure, defineSource } from '../api/connector.ts';
import { ConnectorChanges } from './connector-changes.ts';
import { ConnectorPlugins } from './connector-plugins.ts';
import { ConnectorViews } from './connector-views.ts';

const CONFIG = { 'connector.class': 'slotted', topic: 'rows' };

/** Runs the source `shop`, which has a slot in its external system and one stored offset. */
async function setUp(simulation: SimulatedConnect, release = async (): Promise<void> => {}) {
  const source = defineSource({
    name: 'slotted',
    doc: 'for the test',
    configDef: {},
    resources: { describe: () => 'the slot', release },
    open: async () => ({ close: async () => {} }),
  });
  const worker = await simulation.startWorker([source]);
  const changes = new ConnectorChanges(worker, new ConnectorPlugins(worker), new ConnectorViews(worker));
  await changes.put('shop', CONFIG, { replace: false });
  await worker.writeOffsets(worker.offsets.entry('shop', { slot: 'a' }, { lsn: 1 }));
  await simulation.sleep(SECOND);
  const state = () => [worker.connectors.get('shop')?.targetState, worker.offsets.all('shop').length];
  return { worker, changes, state };
}

test("deletes a source's offsets together with its resources", () =>
  SimulatedConnect.run(async (simulation) => {
    const { changes, state } = await setUp(simulation);
    await changes.remove('shop', true);
    assert.deepEqual(state(), [undefined, 0]);
  }));

test("keeps a deleted source's resources and offsets unless the request releases them", () =>
  SimulatedConnect.run(async (simulation) => {
    const { changes, state } = await setUp(simulation, () => assert.fail('released'));
    await changes.remove('shop', false);
    assert.deepEqual(state(), [undefined, 1]);
  }));

test('keeps a source stopped, with its offsets, if its resources cannot be deleted', () =>
  SimulatedConnect.run(async (simulation) => {
    const { changes, state } = await setUp(simulation, () => Promise.reject(new ConnectorFailure('in use')));
    await assert.rejects(changes.remove('shop', true), /stopped, but not deleted. in use/);
    assert.deepEqual(state(), ['STOPPED', 1]);
  }));

test('a drill does not delete the resources, which belong to the original cluster', () =>
  SimulatedConnect.run(async (simulation) => {
    let isReleased = false;
    const { changes } = await setUp(simulation, async () => void (isReleased = true));
    await simulation.startDrill();
    await assert.rejects(changes.remove('shop', true), /not deleted/);
    assert.equal(isReleased, false);
  }));

test('the revision changes with the config, even if the clock has gone back', () =>
  SimulatedConnect.run(async (simulation) => {
    const { worker, changes } = await setUp(simulation);
    const first = worker.connectors.get('shop')!.revision!;
    simulation.cluster.scheduler.clock.jump(-10 * SECOND);
    const revisions: unknown[] = [];
    for (const topic of ['rows', 'other']) {
      await changes.put('shop', { ...CONFIG, topic }, { replace: true });
      revisions.push(worker.connectors.get('shop')!.revision);
    }
    assert.deepEqual(revisions, [first, first + 1]);
  }));
