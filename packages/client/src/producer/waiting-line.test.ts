import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';

import { clientError } from '../errors/kafka-error.ts';
import { ProducerBatch } from './batch/producer-batch.ts';
import { ProducerTopic } from './producer-topic.ts';
import { WaitingLine } from './waiting-line.ts';

function lineWithRoomFor(records: number) {
  const clock = new SimulatedClock();
  const world = { clock, room: records, told: [] as string[], line: undefined as unknown as WaitingLine };
  const batch = new ProducerBatch('t', 0, new Uint8Array(100), 0, 1000);
  const topic = new ProducerTopic('t', new SeededRandom(1));
  world.line = new WaitingLine(clock, (_topic, record) => {
    if (record.partition === 99) throw clientError('INVALID_ARGUMENT', 'rejected by the partitioner');
    return world.room-- > 0 ? batch : void (world.room = 0);
  });
  const add = (name: string, partition = -1): void =>
    world.line.add({
      topic,
      record: {
        key: null,
        value: null,
        keyBytes: null,
        valueBytes: null,
        headers: undefined,
        timestamp: 0,
        partition,
      },
      deadline: clock.monotonic() + 100,
      taken: () => world.told.push(`${name} appended`),
      refused: (error) => world.told.push(`${name} ${error.code}`),
      watchers: [],
      over: false,
    });
  return { ...world, world, add };
}

test('appends records in FIFO order as memory becomes available', () => {
  const { world, line, add } = lineWithRoomFor(0);
  add('a');
  add('b');
  add('c');
  line.advance();
  assert.deepEqual(world.told, []);
  world.room = 2;
  line.advance();
  assert.deepEqual(world.told, ['a appended', 'b appended']);
  assert.equal(line.length, 1);
});

test('fails an overdue record with BUFFER_FULL while later ones keep waiting', () => {
  const { world, clock, line, add } = lineWithRoomFor(0);
  add('a');
  clock.advance(60);
  add('b');
  clock.advance(50);
  assert.deepEqual(world.told, ['a BUFFER_FULL']);
  world.room = 1;
  line.advance();
  clock.advance(100);
  assert.deepEqual(world.told, ['a BUFFER_FULL', 'b appended']);
});

test('rejects an invalid record without blocking the next', () => {
  const { world, line, add } = lineWithRoomFor(5);
  add('a', 99);
  add('b');
  line.advance();
  assert.deepEqual(world.told, ['a INVALID_ARGUMENT', 'b appended']);
});
