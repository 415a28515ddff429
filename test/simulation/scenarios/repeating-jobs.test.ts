// Tier: slow, because it simulates brokers, schedulers and clients.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queue } from '@moldau/client';
import { deliverNow, listSchedules } from '@moldau/scheduler/admin';
import { ENGINES } from '../brokers.ts';
import { loadCronLibrary, readOccurrences } from '../jobs/occurrences.ts';
import { DAY, HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

const CALL = { signal: new AbortController().signal, timeout: 30 * SECOND };

await loadCronLibrary();

/** Starts one second after midnight. */
function setUp(world: World) {
  const startMs = Math.ceil(world.clock.now() / DAY) * DAY;
  world.clock.jump(startMs + SECOND - world.clock.now());
  const kafka = world.connect();
  const added = async (topic = 'mails'): Promise<string[]> =>
    (await readOccurrences(kafka, topic)).map(
      ({ value, dueMs }) => `${String(value)} ${Math.floor((dueMs - startMs) / MINUTE)}`,
    );
  return { kafka, mails: queue(kafka, 'mails'), startMs, added };
}

for (const engine of ENGINES)
  test(`the occurrences of an outage become one job, and a clock that jumps back repeats none (${engine})`, () =>
    simulate({ engine }, async (world) => {
      const { mails, added } = setUp(world);
      await mails.repeat('a', { cron: '*/2 * * * *' }, 'a');
      await world.sleep(2 * MINUTE);
      for (const process of world.brokers.hosts.keys()) world.brokers.crash(process);
      await world.skip(HOUR);
      await Promise.all(world.brokers.hosts.map((_, process) => world.brokers.start(process)));
      await queue(world.connect(), 'mails').repeat('a', { cron: '*/2 * * * *' }, 'a');
      await world.sleep(2 * MINUTE);
      world.clock.jump(-2 * MINUTE);
      await world.sleep(2 * MINUTE);
      assert.deepEqual(await added(), ['a 2', 'a 4', 'a 64']);
    }));

test('the same declaration writes nothing, another replaces it, and a removal ends it', () =>
  simulate({}, async (world) => {
    const { kafka, mails, startMs, added } = setUp(world);
    const rule = { every: MINUTE };
    const other = queue(world.connect(), 'mails');
    assert.deepEqual(await other.repeats(), []);
    await mails.repeat('a', rule, 'old');
    const end = () => kafka.admin.offsets.list({ topic: '_schedules.mails', partition: 0, at: 'latest' });
    const before = await end();
    await other.repeat('a', rule, 'old');
    assert.deepEqual(await end(), before);
    await world.sleep(MINUTE);
    await other.repeat('a', rule, 'new');
    await world.sleep(MINUTE);
    await other.repeat('a', rule, 'new', { priority: 'high' });
    assert.deepEqual(await mails.repeats(), [
      { name: 'a', rule, priority: 'high', state: 'running', nextAt: startMs + 3 * MINUTE },
    ]);
    assert.deepEqual((await listSchedules(kafka, 'mails.high', 9, CALL))[0]!.repeat, rule);
    await deliverNow(kafka, 'mails.high', 'repeat:a', CALL);
    await world.sleep(MINUTE);
    assert.equal(await mails.removeRepeat('a'), true);
    await world.skip(8 * DAY);
    assert.equal(await other.removeRepeat('a'), false);
    assert.deepEqual(
      [await added(), await added('mails.high')],
      [
        ['old 1', 'new 2'],
        ['new 2', 'new 3'],
      ],
    );
  }));

test('a rejected occurrence and hostile expressions fail alone, and a declaration starts the job again', () =>
  simulate({}, async (world) => {
    const { kafka, mails, added } = setUp(world);
    const limit = (bytes: number) =>
      kafka.admin.configs.alter({ type: 'topic', name: 'mails', set: { 'max.message.bytes': bytes } });
    const declareLarge = () =>
      mails.repeat('large', { every: MINUTE }, 'large', { headers: { h: 'x'.repeat(2000) } });
    await declareLarge();
    await mails.repeat('small', { every: MINUTE }, 'small');
    const producer = kafka.producer();
    const send = (cron: string) =>
      producer.send('_schedules.mails', {
        key: 'repeat:hostile',
        value: '0',
        headers: {
          'moldau.schedule.delay': '0',
          'moldau.schedule.cron': cron,
          'moldau.schedule.time.zone': 'America/New_York',
        },
      });
    await assert.rejects(send(`${'1,'.repeat(1000)}1 * * * *`), { code: 'INVALID_RECORD' });
    await send('* * 2 * 3 SUN#2');
    await limit(1000);
    await world.sleep(MINUTE);
    assert.deepEqual(
      (await mails.repeats()).map(({ state }) => state),
      ['failed', 'failed', 'running'],
    );
    await limit(10_000);
    await declareLarge();
    await world.sleep(MINUTE);
    assert.deepEqual(await added(), ['small 1', 'small 2', 'large 2']);
  }));

test('adds each of many jobs that are due together, with a small window', () =>
  simulate({ schedulerBytes: 100_000 }, async (world) => {
    const { mails, added } = setUp(world);
    const names = Array.from({ length: 40 }, (_, index) => String(10 + index));
    const options = { headers: { h: 'x'.repeat(8000) } };
    await Promise.all(names.map((name) => mails.repeat(name, { cron: '* * * * *' }, name, options)));
    await world.sleep(2 * MINUTE + 10 * SECOND);
    assert.deepEqual(
      (await added()).sort(),
      names.flatMap((name) => [`${name} 1`, `${name} 2`]),
    );
  }));

test('rejects an invalid declaration', () =>
  simulate({}, async (world) => {
    const { mails } = setUp(world);
    for (const [rule, message, options] of [
      [undefined, /either/],
      [{ cron: '@daily', every: 1000 }, /either/],
      [{ every: 1 }, /from 100/],
      [{ every: 1000, timeZone: 'UTC' }, /no time zone/],
      [{ cron: '* * *' }, /five or six/],
      [{ cron: '61 * * * *' }, /minute/],
      [{ cron: '@daily', timeZone: 'Asia/Soul' }, /Asia\/Soul/],
      [{ cron: '@daily', tz: 'UTC' }, /tz/],
      [{ every: 1000 }, /delay/, { delay: 1 }],
    ] as const)
      await assert.rejects(mails.repeat('a', rule as never, 1, options as never), {
        code: 'INVALID_ARGUMENT',
        message,
      });
  }));

test('racing declarations that change a job while it is due add each occurrence once', () =>
  simulate({}, async (world) => {
    const { kafka, mails, startMs } = setUp(world);
    const instances = [mails, queue(world.connect(), 'mails')];
    const rule = { every: 2 * SECOND };
    await mails.repeat('a', rule, 'first');
    const expected = Array.from({ length: 24 }, (_, round) => startMs + (round + 1) * rule.every);
    for (const [round, dueMs] of expected.entries()) {
      await world.sleep(dueMs - world.clock.now() - Math.floor(round / 2));
      const priority = round % 4 < 2 ? 'high' : 'normal';
      await Promise.all(instances.map((each) => each.repeat('a', rule, round, { priority })));
    }
    await world.sleep(SECOND / 2);
    await mails.removeRepeat('a');
    const added = [
      ...(await readOccurrences(kafka, 'mails')),
      ...(await readOccurrences(kafka, 'mails.high')),
    ];
    assert.deepEqual(
      added.map(({ dueMs }) => dueMs).sort((a, b) => a - b),
      expected,
    );
  }));
