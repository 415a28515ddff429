import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type Admission, ServerGate } from './server-gate.ts';

function createConnection() {
  let onEnded = (): void => {};
  const connection = {
    isDestroyed: false,
    query: async () => [],
    end: () => onEnded(),
    onEnded: (callback: () => void) => void (onEnded = callback),
    destroy(): void {
      connection.isDestroyed = true;
      onEnded();
    },
  };
  return connection;
}

describe('ServerGate', () => {
  it('closes the earlier connections to other instances when it starts', async () => {
    const gate = new ServerGate();
    const connections = [createConnection(), createConnection()] as const;
    await gate.pass(connections[0], 'old');
    await gate.pass(connections[1], 'new');
    gate.start('new', assert.fail as never);
    await gate.pass(createConnection(), 'new');
    assert.deepEqual(
      connections.map(({ isDestroyed }) => isDestroyed),
      [true, false],
    );
  });

  it('holds all connections to a new instance until one admission has ended', async () => {
    const gate = new ServerGate();
    const events: string[] = [];
    const former = createConnection();
    gate.start('old', async (_, admission) => {
      admission.leaveFormer();
      await new Promise(setImmediate);
      events.push(`admitted, former is destroyed: ${former.isDestroyed}`);
    });
    await gate.pass(former, 'old');
    await Promise.all(
      [1, 2].map(() => gate.pass(createConnection(), 'new').then(() => events.push('passed'))),
    );
    assert.deepEqual(events, ['admitted, former is destroyed: true', 'passed', 'passed']);
  });

  it('keeps the former instance unless a failed admission has left it', async () => {
    for (const leaves of [false, true]) {
      const gate = new ServerGate();
      let admissions = 0;
      gate.start('old', async (_, admission) => {
        if (++admissions > 1) return;
        if (leaves) admission.leaveFormer();
        throw new Error('rejected');
      });
      await assert.rejects(gate.pass(createConnection(), 'new'), /rejected/);
      await gate.pass(createConnection(), 'old');
      assert.equal(admissions, leaves ? 2 : 1);
    }
  });

  for (const [ending, expected] of [
    ['end', true],
    ['destroy', false],
    ['query', false],
  ] as const)
    it(`reports in each attempt whether the former instance has ended, after "${ending}"`, async () => {
      const gate = new ServerGate();
      gate.start('old', async (_, admission) => {
        throw new Error(`ended: ${admission.leaveFormer()}`);
      });
      const [timedOut, former] = [createConnection(), createConnection()];
      await gate.pass(timedOut, 'old');
      timedOut.destroy();
      await gate.pass(former, 'old');
      await former[ending]();
      for (const instance of ['new', 'new'])
        await assert.rejects(gate.pass(createConnection(), instance), { message: `ended: ${expected}` });
    });

  it('fails the statements that were waiting when the process discarded its state', async () => {
    const gate = new ServerGate();
    gate.start('old', async (_, admission: Admission) => admission.rejectWaiting());
    const endWaiting = gate.beginWaiting();
    endWaiting();
    await gate.pass(createConnection(), 'new');
    assert.throws(endWaiting, { code: 'UNAVAILABLE' });
    gate.beginWaiting()();
  });
});
