import assert from 'node:assert/strict';
import { it } from 'node:test';

import { Fifo } from './fifo.ts';

it('matches a plain array while it grows, compacts and empties', () => {
  const fifo = new Fifo<number>();
  const model: number[] = [];
  for (let step = 0; step < 1000; step++) {
    if (step < 600 && step % 3 !== 2) {
      fifo.push(step);
      model.push(step);
    } else if (step % 50 === 0) assert.deepEqual(fifo.drain(7), model.splice(0, 7));
    else assert.equal(fifo.shift(), model.shift());
    assert.deepEqual(
      [fifo.length, fifo.first(), fifo.last(), fifo.toArray()],
      [model.length, model[0], model.at(-1), model],
    );
  }
  fifo.push(1);
  fifo.push(2);
  assert.deepEqual([fifo.drain(), fifo.length], [[1, 2], 0]);
});
