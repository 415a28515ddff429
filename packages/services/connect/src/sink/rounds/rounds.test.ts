import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import { ModelDestination, ModelSource, PARTITIONS, stateAfter } from '../../../test-support/round-model.ts';
import { MINUTE, SECOND, SimulatedConnect } from '../../../test-support/simulated-connect.ts';
import { ConnectorFailure, RetriableError, RewindError } from '../../api/connector.ts';
import { startConnectors } from '../../process/start-connectors.ts';
import { BlockedError } from '../../toolkit/blocked-error.ts';

class Replica {
  readonly simulation: SimulatedConnect;
  readonly source: ModelSource;
  readonly destination = new ModelDestination();
  #processes = 0;

  constructor(simulation: SimulatedConnect) {
    this.simulation = simulation;
    this.source = new ModelSource(simulation.connect('source'));
  }

  static run(body: (replica: Replica) => Promise<void>): Promise<void> {
    return SimulatedConnect.run(async (simulation) => {
      await simulation.kafka.admin.topics.apply([
        { topic: 'a', partitions: 2 },
        { topic: 'b', partitions: 2 },
        { topic: 'connect-offsets', partitions: 1, configs: { 'cleanup.policy': 'compact' } },
      ]);
      await body(new Replica(simulation));
    });
  }

  async start(config = {}) {
    const host = `sink-${++this.#processes}`;
    const running = await startConnectors({
      kafka: this.simulation.connect(host),
      logger: this.simulation.logger,
      plugins: [this.destination.plugin],
      connectors: { copy: { 'connector.class': 'model', 'topics.regex': 'a|b', ...config } },
    });
    return { host, close: () => running.close(), status: () => running.status.connectors[0]! };
  }

  /** Waits until the destination has caught up. It must have had only the source's states, in their order. */
  async check(waitMs = 5 * SECOND): Promise<void> {
    await this.simulation.sleep(waitMs);
    let last = 0;
    for (const state of this.destination.states) {
      assert.deepEqual(state, stateAfter(Math.max(last, ...state)));
      last = state[0]!;
    }
    assert.deepEqual(this.destination.values, stateAfter(this.source.n));
  }
}

void test('writes nothing until the source is at a boundary, and says why', () =>
  Replica.run(async (replica) => {
    const { source, destination, simulation } = replica;
    const sink = await replica.start();
    await source.publish();
    await replica.check();
    for (let count = 0; count < 11; count++) await source.publish({ state: 'partial', reason: 'is copying' });
    await simulation.sleep(20 * SECOND);
    assert.deepEqual(destination.values, stateAfter(1));
    assert.match(
      sink.status().warning!,
      /^The changes since \S+ appear together.* The source model is copying\.$/,
    );
    assert.ok(sink.status().lag > 0);
    await source.commit([], 0, {});
    await replica.check();
    assert.deepEqual(destination.states, [stateAfter(1), stateAfter(12)]);
    assert.partialDeepStrictEqual(sink.status(), { state: 'running', lag: 0 });
    assert.equal(sink.status().warning, undefined);
    await sink.close();
    const committed = await simulation.kafka.admin.groups.committed('connect-copy');
    assert.equal(committed.filter(({ offset }) => offset > 0).length, PARTITIONS.length);
  }));

void test('continues while a new table is copied, which then appears at once', () =>
  Replica.run(async (replica) => {
    const { source, destination, simulation } = replica;
    // The records that wait fill the consumer's memory.
    await replica.start({ 'buffer.memory': 1024 });
    for (let count = 0; count < 12; count++) await source.publish({ heldTopics: ['b'] });
    await simulation.sleep(MINUTE);
    assert.deepEqual(destination.values, [12, 12, 0, 0]);
    destination.states.length = 0;
    await source.commit([], 0, {});
    await replica.check(MINUTE);
    assert.equal(destination.states.length, 1);
  }));

void test('starts a round again if a table is locked, and lets no other table get ahead', () =>
  Replica.run(async (replica) => {
    const { source, destination, simulation } = replica;
    destination.onStep = (step, topic) => {
      if (step === 'write' && topic === 'b') throw new BlockedError('A report has a lock.', { isLock: true });
    };
    const sink = await replica.start();
    for (let count = 0; count < 2; count++) await source.publish();
    await replica.check();
    await source.publish();
    await simulation.sleep(10 * SECOND);
    assert.deepEqual(destination.values, stateAfter(2));
    assert.partialDeepStrictEqual(sink.status(), { state: 'stalled', reason: 'A report has a lock.' });
    destination.onStep = () => {};
    await replica.check(MINUTE);
    assert.equal(sink.status().state, 'running');
  }));

void test('says since when a table is set aside, and brings it back at once', () =>
  Replica.run(async (replica) => {
    const { source, destination, simulation } = replica;
    destination.onStep = (step, topic) => {
      if (step === 'write' && topic === 'b') throw new ConnectorFailure('Grant it.');
    };
    const sink = await replica.start();
    const since = new Date(simulation.cluster.scheduler.clock.now()).toISOString().slice(0, 16);
    for (let count = 0; count < 12; count++) await source.publish();
    await simulation.sleep(MINUTE);
    assert.deepEqual(destination.values, [12, 12, 0, 0]);
    assert.match(
      sink.status().reason!,
      new RegExp(`^The topic b is set aside.* differed from its source since ${since}`),
    );
    destination.states.length = 0;
    destination.onStep = () => {};
    await simulation.sleep(1.2 * MINUTE);
    assert.deepEqual(destination.states, [stateAfter(12)]);
    assert.equal(sink.status().state, 'running');
  }));

void test('continues with the other tables although the retries of a table overlap', () =>
  Replica.run(async (replica) => {
    const { source, destination, simulation } = replica;
    let attempts = 0;
    destination.onStep = async (step, topic) => {
      if (step !== 'write' || topic !== 'b') return;
      // An attempt lasts until the other partition has begun its next one, or for five seconds.
      const attempt = ++attempts;
      const isLatest = (): boolean => attempt === attempts;
      for (let waits = 0; waits < 5 && isLatest(); waits++) await simulation.sleep(SECOND);
      throw new ConnectorFailure('Grant it.');
    };
    await replica.start({ 'errors.retry.delay.max.ms': 1000 });
    for (let count = 0; count < 12; count++) await source.publish().then(() => simulation.sleep(SECOND));
    await simulation.sleep(MINUTE);
    assert.deepEqual(destination.values, [12, 12, 0, 0]);
    destination.onStep = () => {};
    await simulation.sleep(MINUTE);
    assert.deepEqual(destination.values, stateAfter(12));
  }));

void test('reports the tables that the source has set aside', () =>
  Replica.run(async (replica) => {
    const sink = await replica.start();
    await replica.source.publish({
      differences: ['b', 'other'].map((topic) => ({ topic, sinceMs: 86_400_000 })),
    });
    await replica.check();
    assert.match(
      sink.status().warning!,
      /differed from its source since 1970-01-02T00:00:00Z.* changes of b\.$/,
    );
  }));

for (const hasSource of [false, true])
  void test(`writes the records of an unknown source at once, and says so ${hasSource ? 'after' : 'without'} ours`, () =>
    Replica.run(async (replica) => {
      const { source, destination, simulation } = replica;
      const sink = await replica.start();
      if (hasSource) await source.publish();
      for (const value of ['7', '8']) {
        await simulation.kafka.producer().send('a', { partition: 0, value });
        await simulation.sleep(5 * SECOND);
        assert.equal(destination.values[0], Number(value));
      }
      assert.match(
        sink.status().warning!,
        /^A reader can see part of a transaction, because the records of a have/,
      );
    }));

void test('continues without a topic that was deleted before the sink has read it', () =>
  Replica.run(async (replica) => {
    for (let count = 0; count < 4; count++) await replica.source.publish();
    await replica.simulation.kafka.admin.topics.delete('b');
    await replica.start();
    await replica.simulation.sleep(10 * SECOND);
    assert.deepEqual(replica.destination.values, [4, 4, 0, 0]);
  }));

for (const staysUp of [false, true])
  void test(`never goes back after a restore of the broker, which the sink ${staysUp ? 'survives' : 'follows'}`, () =>
    Replica.run(async (replica) => {
      const { source, simulation } = replica;
      await source.publish();
      const rewindSource = source.save();
      const restore = await simulation.backUp();
      const sink = await replica.start();
      for (let count = 0; count < 7; count++) await source.publish();
      await replica.check();
      if (!staysUp) await sink.close();
      await restore();
      await simulation.takeOver();
      if (!staysUp) await replica.start();
      rewindSource();
      while (source.n < 12) {
        await source.publish({ state: source.n < 8 ? 'partial' : 'boundary' });
        await simulation.sleep(2 * SECOND);
      }
      await replica.check(MINUTE);
    }));

for (const seed of [1, 2])
  void test(`shows only the source's states through faults, restarts and a second member (seed ${seed})`, () =>
    Replica.run(async (replica) => {
      const { source, destination, simulation } = replica;
      const random = new SeededRandom(seed);
      destination.onStep = async (step) => {
        await simulation.sleep(random.integer(200));
        if (random.integer(12) > 0) return;
        const lost = new RewindError('The connection is lost.', { cause: new RetriableError() });
        const errors = [
          lost,
          new RetriableError('It is busy.'),
          new BlockedError('Locked.', { isLock: true }),
        ];
        throw step === 'write' ? errors[random.integer(errors.length)]! : new RetriableError('No response.');
      };
      const config = { 'tasks.max': 2, 'buffer.memory': 4096 };
      const sinks = [await replica.start(config), await replica.start(config)];
      for (let count = 0; count < 60; count++) {
        await source.publish({ state: random.integer(4) === 0 ? 'partial' : 'boundary' });
        await simulation.sleep(random.integer(3) * random.integer(2 * SECOND));
        if (random.integer(8) > 0) continue;
        const index = random.integer(sinks.length);
        if (random.integer(2) === 0) {
          await sinks[index]!.close();
          sinks[index] = await replica.start(config);
        } else {
          const heal = simulation.isolate(sinks[index]!.host);
          await simulation.sleep(random.integer(20 * SECOND));
          heal();
        }
      }
      destination.onStep = () => {};
      await source.publish();
      await replica.check(2 * MINUTE);
      assert.ok(destination.states.length > 5, 'the replica has advanced between the faults');
      for (const sink of sinks) assert.partialDeepStrictEqual(sink.status(), { state: 'running', lag: 0 });
    }));
