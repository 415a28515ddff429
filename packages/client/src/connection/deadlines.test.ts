import assert from 'node:assert/strict';
import { it } from 'node:test';

import { heartbeatRequest, heartbeatResponse } from '@moldau/protocol/generated/heartbeat.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import fc from 'fast-check';

import { clientError, KafkaError } from '../errors/kafka-error.ts';
import { Deadlines } from './deadlines.ts';
import { PendingRequest } from './pending-request.ts';

function request(deadline: number, settled: (code: string) => void): PendingRequest {
  return new PendingRequest(
    heartbeatRequest,
    heartbeatResponse,
    {},
    deadline,
    deadline,
    undefined,
    () => settled('answered'),
    (error) => settled(error instanceof KafkaError ? error.code : 'other'),
  );
}

it('times out each request at its own deadline', () => {
  fc.assert(
    fc.property(
      fc.array(fc.record({ deadline: fc.integer({ min: 1, max: 500 }), answered: fc.boolean() }), {
        maxLength: 20,
      }),
      (wanted) => {
        const clock = new SimulatedClock();
        const deadlines = new Deadlines(clock);
        const at: (number | string)[] = wanted.map(() => 'never');
        wanted.forEach(({ deadline, answered }, index) => {
          const each = request(deadline, (code) => {
            at[index] = code === 'TIMED_OUT' ? clock.monotonic() : code;
          });
          deadlines.add(each);
          if (answered) each.resolve(undefined);
        });
        clock.advance(600);
        assert.deepEqual(
          at,
          wanted.map(({ deadline, answered }) => (answered ? 'answered' : deadline)),
        );
        assert.deepEqual([deadlines.size, clock.pending], [0, 0]);
      },
    ),
  );
});

it('rejects all requests and cancels the timer on close', () => {
  const clock = new SimulatedClock();
  const deadlines = new Deadlines(clock);
  const codes: string[] = [];
  for (const deadline of [30, 10, 20]) deadlines.add(request(deadline, (code) => codes.push(code)));
  deadlines.close(() => clientError('CLOSED', 'the client is closed'));
  assert.deepEqual([codes, deadlines.size, clock.pending], [['CLOSED', 'CLOSED', 'CLOSED'], 0, 0]);
});
