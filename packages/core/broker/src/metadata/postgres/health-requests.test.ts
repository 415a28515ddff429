import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { scriptedDatabase } from '../../../test-support/scripted-database.ts';
import { DatabaseError } from '../../storage/postgres/database.ts';
import { requestHealth, serveHealthRequests } from './health-requests.ts';

describe('a health request', () => {
  for (const [respondsAtMs, problems, seconds] of [
    [3000, ['disk'], 3],
    [Infinity, null, 20],
  ] as const)
    it(`ends after ${seconds} s if the slowest process responds after ${respondsAtMs} ms`, async () => {
      const scheduler = SimulatedScheduler.fromSeed(1);
      const { clock } = scheduler;
      const startMs = clock.monotonic();
      const database = scriptedDatabase((sql, values) => {
        if (sql.includes('update')) return ['a', 'b'].map((id, index) => ({ id, request: 7 + index }));
        assert.deepEqual(values.flat(), ['a', 'b', 7, 8]);
        return [
          { problems: [] },
          { problems: clock.monotonic() - startMs >= respondsAtMs ? ['disk'] : null },
        ];
      });
      assert.deepEqual(await scheduler.run(requestHealth(database, clock)), [{ problems: [] }, { problems }]);
      assert.equal(Math.round((clock.monotonic() - startMs) / 1000), seconds);
    });

  it('is served once, also after an outage, until the responder stops', async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const responses: unknown[] = [];
    let polls = 0;
    const database = scriptedDatabase((sql, values) => {
      if (sql.includes('update')) responses.push(values);
      else if (++polls === 1) throw new DatabaseError('UNAVAILABLE', 'down');
      return polls === 3 && values[0] === 'a' ? [{ request: 7 }] : [];
    });
    const check = async () => ({ problems: ['disk'], storeWorks: true });
    const stop = serveHealthRequests({ database, clock: scheduler.clock, session: () => 'a', check });
    await scheduler.runFor(5500);
    stop();
    await scheduler.runFor(5000);
    assert.deepEqual([polls, responses], [5, [['a', 7, ['disk'], true]]]);
  });
});
