// Queries that try to use up the memory, the time or the processes of the console.
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { QUERY_MEMORY_BYTES, type SecuredConsole, USERS } from './secured-console.ts';

/** Each needs 1 to 2 GB, so the machine survives if the limit fails. */
const MEMORY_BOMBS = [
  "select length(repeat('xxxxxxxxxxxxxxxx', 100_000_000 + range)) from range(1)",
  'select len(range(150_000_000 + range)) from range(1)',
  "select length(string_agg(repeat('x', 1000) || range)) from range(1_000_000)",
];
const MAX_OVERSHOOT_BYTES = 256 << 20;
const SLOW_READERS = 12;

export const RESOURCE_CASES = {
  async 'kills a memory bomb near its limit'(site: SecuredConsole) {
    let peakBytes = 0;
    const timer = setInterval(() => {
      const [, kibibytes = 0] = /VmHWM:\s*(\d+)/.exec(site.readQueryProcesses('status').join()) ?? [];
      peakBytes = Math.max(peakBytes, Number(kibibytes) * 1024);
    }, 5);
    try {
      for (const sql of MEMORY_BOMBS) assert.match(await site.query(sql), /^422.*MEMORY_LIMIT/);
    } finally {
      clearInterval(timer);
    }
    const summary = `a peak of ${peakBytes >>> 20} MiB at a limit of ${QUERY_MEMORY_BYTES >>> 20}`;
    assert.ok(peakBytes > 0 && peakBytes < QUERY_MEMORY_BYTES + MAX_OVERSHOOT_BYTES, summary);
    return summary;
  },

  async 'limits huge rows, endless results, errors and column names'({ query }: SecuredConsole) {
    assert.match(await query("select repeat('x', 8_000_000)"), /^200 \{"isExact":false[^]{0,1000}$/);
    assert.match(await query('from range(1_000_000_000_000)'), /^200 \{"isExact":false/);
    assert.match(await query("select error(repeat('x', 2_000_000))"), /^400 .{0,10000}$/);
    const renamed = `select columns('.*') as "${'\\0'.repeat(200)}" from (select 1 as ${'a'.repeat(10_000)})`;
    assert.match((await query(renamed)).slice(0, 200), /^400.*columns/);
  },

  async 'survives clients that do not read their results'({ open }: SecuredConsole) {
    using responses = new DisposableStack();
    // Short values need the most heap for their size. The long names fill the sockets' buffers.
    const columns = Array.from({ length: 80 }, (_, index) => `'ab' as ${'c'.repeat(200)}${index}`);
    for (let i = 0; i < SLOW_READERS; i++) {
      const response = await open('sql', { sql: `select ${columns.join()} from range(10_000)` });
      responses.defer(() => response.destroy());
      assert.equal(response.statusCode, 200);
    }
  },

  async 'limits the number and the time of endless queries'(site: SecuredConsole) {
    const busy = await site.open('sql/events', { sql: 'select sum(hash(range)) from range(1e18::bigint)' });
    for (const response of await Promise.all(Array.from({ length: 40 }, () => site.query('select 1'))))
      assert.match(response, /^429/);
    const sleeping = await site.open('sql/events', { sql: 'select sleep_ms(1000000)' }, USERS[1]);
    assert.match(await site.query('select 1', USERS[2]), /^429/);
    assert.equal(site.readQueryProcesses('status').length, 2);
    await site.checkAlive();
    busy.destroy();
    assert.match(await text(sleeping), /TIME_LIMIT/);
  },
};
