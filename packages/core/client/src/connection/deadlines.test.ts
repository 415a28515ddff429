import assert from 'node:assert/strict';
import { it } from 'node:test';

import { heartbeatRequest, heartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import { SimulatedClock } from '@moldau/runtime/simulated';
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
      fc.array(fc.record({ deadline: fc.integer({ min: 1, max: 500 }), responded: fc.boolean() }), {
        maxLength: 20,
      }),
      (specs) => {
        const clock = new SimulatedClock();
        const deadlines = new Deadlines(clock);
        const at: (number | string)[] = specs.map(() => 'never');
        specs.forEach(({ deadline, responded }, index) => {
          const pending = request(deadline, (code) => {
            at[index] = code === 'TIMED_OUT' ? clock.monotonic() : code;
          });
          deadlines.add(pending);
          if (responded) pending.resolve(undefined);
        });
        clock.advance(600);
        assert.deepEqual(
          at,
          specs.map(({ deadline, responded }) => (responded ? 'answered' : deadline)),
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
