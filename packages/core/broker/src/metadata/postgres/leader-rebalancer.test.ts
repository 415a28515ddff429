import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import { LeaderRebalancer } from './leader-rebalancer.ts';

/** Broker 0 leads 20 partitions, and broker 1 has just joined. */
function createFixture() {
  const partition = { leader: 0, leaderEpoch: 0, replicas: [0, 1], isr: [0, 1] };
  let image = applyChanges(emptyImage(), [
    { kind: 'brokers-set', brokers: [0, 1].map((id) => ({ id, host: 'h', port: id, rack: null })) },
    {
      kind: 'topic-created',
      name: 't',
      id: 'id',
      internal: false,
      partitions: Array.from({ length: 20 }, () => partition),
      configs: {},
    },
  ]);
  const clock = new SimulatedClock();
  const state = {
    isServing: true,
    opened: Promise.resolve(),
    failure: undefined as Error | undefined,
    errors: [] as unknown[],
  };
  const rebalancer = new LeaderRebalancer({
    clock,
    metadata: {
      async propose(plan) {
        if (state.failure !== undefined) throw state.failure;
        const { changes, response } = plan(image);
        image = applyChanges(image, changes);
        return response;
      },
    },
    getOptions: () => ({ newcomers: [1] }),
    isServing: () => state.isServing,
    whenOpened: () => state.opened,
    onError: (error) => void state.errors.push(error),
  });
  /** Lets the time for one step pass, and returns the number of partitions that broker 1 then leads. */
  const advance = async (): Promise<number> => {
    await setImmediate();
    clock.advance(400);
    await setImmediate();
    return image.topics.get('t')!.partitions.filter(({ leader }) => leader === 1).length;
  };
  return { rebalancer, state, advance };
}

test('doubles the number of moves at each step, however often it is resumed', async () => {
  const { rebalancer, advance } = createFixture();
  const done = rebalancer.start();
  const counts = [];
  for (let step = 0; step < 3; step++) {
    void rebalancer.resume();
    counts.push(await advance());
  }
  assert.deepEqual(counts, [3, 7, 10]);
  await done;
});

test('moves no more partitions while the previous ones are being opened', async () => {
  const { rebalancer, state, advance } = createFixture();
  const opening = Promise.withResolvers<void>();
  state.opened = opening.promise;
  void rebalancer.start();
  for (let step = 0; step < 10; step++) assert.equal(await advance(), 1);
  opening.resolve();
  assert.equal(await advance(), 7);
});

test('pauses while the process does not serve clients, and after a failed step', async () => {
  const { rebalancer, state, advance } = createFixture();
  await rebalancer.resume();
  assert.equal(await advance(), 0, 'nothing moves before the start');
  state.isServing = false;
  await rebalancer.start();
  assert.equal(await advance(), 0);
  state.isServing = true;
  state.failure = new Error('PostgreSQL is unavailable');
  await rebalancer.resume();
  assert.deepEqual(state.errors, [state.failure]);
  state.failure = undefined;
  void rebalancer.resume();
  assert.equal(await advance(), 3);
});
