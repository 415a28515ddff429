import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { clientError } from '../errors/kafka-error.ts';
import { ProducerBatch } from './batch/producer-batch.ts';
import { ProducerTopic, WaitQueue } from './record-accumulator.ts';

function createQueue(records: number) {
  const clock = new SimulatedClock();
  const fixture = {
    clock,
    capacity: records,
    events: [] as string[],
    queue: undefined as unknown as WaitQueue,
  };
  const batch = new ProducerBatch('t', 0, new Uint8Array(100), 0, 1000);
  const topic = new ProducerTopic('t', new SeededRandom(1));
  fixture.queue = new WaitQueue(clock, (_topic, record) => {
    if (record.partition === 99) throw clientError('INVALID_ARGUMENT', 'rejected by the partitioner');
    return fixture.capacity-- > 0 ? batch : void (fixture.capacity = 0);
  });
  const add = (name: string, partition = -1): void =>
    fixture.queue.add({
      topic,
      record: {
        key: null,
        value: null,
        keyBytes: null,
        deferred: undefined,
        valueBytes: null,
        headers: undefined,
        timestamp: 0,
        partition,
      },
      createdAt: clock.monotonic(),
      deadline: clock.monotonic() + 100,
      onAppended: () => fixture.events.push(`${name} appended`),
      onRejected: (error) => fixture.events.push(`${name} ${error.code}`),
      watchers: [],
      finished: false,
    });
  return { ...fixture, fixture, add };
}

test('appends records in FIFO order as memory becomes available', () => {
  const { fixture, queue, add } = createQueue(0);
  add('a');
  add('b');
  add('c');
  queue.advance();
  assert.deepEqual(fixture.events, []);
  fixture.capacity = 2;
  queue.advance();
  assert.deepEqual(fixture.events, ['a appended', 'b appended']);
  assert.equal(queue.length, 1);
});

test('fails an overdue record with BUFFER_FULL while later ones keep waiting', () => {
  const { fixture, clock, queue, add } = createQueue(0);
  add('a');
  clock.advance(60);
  add('b');
  clock.advance(50);
  assert.deepEqual(fixture.events, ['a BUFFER_FULL']);
  fixture.capacity = 1;
  queue.advance();
  clock.advance(100);
  assert.deepEqual(fixture.events, ['a BUFFER_FULL', 'b appended']);
});

test('rejects an invalid record without blocking the next', () => {
  const { fixture, queue, add } = createQueue(5);
  add('a', 99);
  add('b');
  queue.advance();
  assert.deepEqual(fixture.events, ['a INVALID_ARGUMENT', 'b appended']);
});
