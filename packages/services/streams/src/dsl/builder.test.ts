import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, string, topic } from '@moldau/client';
import { testDriver } from '../test-driver.ts';

const clicks = topic('clicks', { key: string(), value: json<{ page: string }>() });
const totals = topic('totals', { key: string(), value: json<number>() });

it('rejects a mistake in the topology where it is made', async () => {
  const driver = testDriver();
  const grouped = driver.stream(clicks).groupByKey();
  grouped.count({ name: 'counts' });
  const mistakes: [() => unknown, RegExp][] = [
    [() => grouped.count({ name: 'counts' }), /counts/],
    [() => grouped.count({ name: 'a.b' }), /letters, digits/],
    [() => grouped.window({ size: 10 } as never), /`grace`/],
    [() => grouped.window({ size: 10, grace: 0, advance: 11 }), /must not exceed `size`/],
    [() => grouped.window({ size: 10, grace: 0, retain: 1 } as never), /has no option `retain`/],
    [() => grouped.window({ size: 'day', grace: 0 }), /`timeZone` must be/],
    [() => grouped.window({ size: 'day', timeZone: 'Mars', grace: 0 }), /got "Mars"/],
    [() => grouped.window({ size: 'day', timeZone: 'UTC', advance: 1, grace: 0 }), /Remove `advance`/],
    [() => grouped.window({ size: 10, timeZone: 'UTC', grace: 0 }), /'day', 'week'/],
    [() => grouped.top(String, { name: 'top', limit: 1001 }), /at most 1000/],
    [() => grouped.count({ name: 'brief', retention: 0 }), /`retention`/],
    [() => grouped.window({ size: 1, grace: 0 }).count({ retention: 1 } as never), /no option `retention`/],
    [() => driver.stream('clicks' as never), /needs a typed topic/],
  ];
  for (const [mistake, message] of mistakes) assert.throws(mistake, { code: 'INVALID_ARGUMENT', message });
  await driver.advance(0);
  assert.throws(() => grouped.count({ name: 'later' }), { code: 'INVALID_STATE' });
});

it('infers the types from the topics', () => {
  const stream = testDriver().stream(clicks);
  const counts = stream.groupBy(({ page }) => page).count({ name: 'counts' });
  counts.to(totals);
  // @ts-expect-error -- a click is not a number
  stream.to(totals);
  // @ts-expect-error -- the key of a window is not a string
  stream.groupByKey().window({ size: 1, grace: 0 }).count({ name: 'windows' }).to(totals);
  // @ts-expect-error -- a left join can lack the row
  stream.leftJoin(counts, (_, count) => count + 1);
});
