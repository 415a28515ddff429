// Tier: slow, because it simulates weeks on each engine.
// Compares cron jobs with a computation that uses neither the cron library nor the time zone database.
// Brokers crash and stop around the deliveries, and new instances declare the jobs again.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queue } from '@moldau/client';
import { shortOrLong } from '@moldau/runtime/test-support';
import { ENGINES } from '../brokers.ts';
import { loadCronLibrary, readOccurrences } from '../jobs/occurrences.ts';
import { HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

type Period = readonly [from: string, to: string, engine: (typeof ENGINES)[number]];

/** The short periods contain all changes of the clocks, and each engine gets both directions. */
const PERIODS = shortOrLong<readonly Period[]>(
  [
    ['2030-03-08', '2030-03-12', 'local'],
    ['2030-03-29', '2030-04-09', 'cluster'],
    ['2030-10-04', '2030-10-08', 'cluster'],
    ['2030-10-25', '2030-11-05', 'local'],
  ],
  ENGINES.map((engine) => ['2030-01-01', '2031-01-01', engine]),
);
const START_MS = toMs('2030-01-01');
const END_MS = toMs('2031-01-01');
const STEP_MS = 15 * MINUTE;
const FAULT_PROBABILITY = 0.04;

/** The offset from UTC in hours: before, between and after the two changes. */
const ZONES = [
  {
    timeZone: 'America/New_York',
    outside: -5,
    between: -4,
    changes: ['2030-03-10T07:00Z', '2030-11-03T06:00Z'],
  },
  { timeZone: 'Europe/Berlin', outside: 1, between: 2, changes: ['2030-03-31T01:00Z', '2030-10-27T01:00Z'] },
  {
    timeZone: 'Australia/Lord_Howe',
    outside: 11,
    between: 10.5,
    changes: ['2030-04-06T15:00Z', '2030-10-05T15:30Z'],
  },
];
/** Each pattern matches a local time such as "Sun, 10 Mar 2030 02:15:00". */
const RULES = [
  { cron: '15 2 * * *', isFixed: true, pattern: / 02:15/ },
  { cron: '30 1 * * SUN', isFixed: true, pattern: /^Sun.* 01:30/ },
  { cron: '0 9 31 * *', isFixed: true, pattern: /, 31 .* 09:00/ },
  { cron: '*/30 1,2 * 3,4,10,11 SUN', isFixed: false, pattern: /^Sun.*(Mar|Apr|Oct|Nov).* 0[12]:[03]0/ },
];
const JOBS = ZONES.flatMap((zone) =>
  RULES.map((rule) => ({
    name: `${zone.timeZone} ${rule.cron}`,
    rule: { cron: rule.cron, timeZone: zone.timeZone },
    times: computeTimes(zone, rule),
  })),
);

await loadCronLibrary();

for (const [from, to, engine] of PERIODS)
  test(`cron in three time zones adds each occurrence once (from ${from}, ${engine})`, (t) =>
    simulate({ engine }, async (world) => {
      const isInPeriod = (ms: number): boolean => ms > toMs(from) && ms < toMs(to);
      world.clock.jump(toMs(from) - world.clock.now());
      await declareAll(world);
      const changes = ZONES.flatMap((zone) => zone.changes.map(Date.parse));
      let faults = 0;
      for (const atMs of [...new Set(JOBS.flatMap(({ times }) => times.filter(isInPeriod)))].sort(
        (a, b) => a - b,
      )) {
        await world.skip(atMs - world.clock.now());
        if (changes.includes(atMs) || world.random.chance(FAULT_PROBABILITY)) {
          await interruptDelivery(world);
          faults++;
        }
        await world.sleep(2 * SECOND);
      }
      const added = await readOccurrences(world.connect(), 'mails');
      for (const { name, times } of JOBS)
        assert.deepEqual(
          added.filter(({ value }) => value === name).map(({ dueMs }) => new Date(dueMs)),
          times.filter(isInPeriod).map((ms) => new Date(ms)),
        );
      assert.deepEqual(
        added.filter(({ dueMs, addedMs }) => addedMs < dueMs || addedMs > dueMs + 2 * MINUTE),
        [],
      );
      t.diagnostic(`${added.length} occurrences, ${faults} faults`);
    }));

function toMs(day: string): number {
  return Date.parse(`${day}T00:05Z`);
}

async function declareAll(world: World): Promise<void> {
  await using kafka = world.connect();
  const mails = queue(kafka, 'mails');
  for (const { name, rule } of JOBS) await mails.repeat(name, rule, name);
}

/** On the cluster engine, the other broker takes over. */
async function interruptDelivery(world: World): Promise<void> {
  const { brokers, random } = world;
  await world.sleep(random.integer(2 ** random.integer(9)));
  const process = random.integer(brokers.hosts.length);
  if (random.chance(0.75)) brokers.crash(process);
  else await brokers.stop(process);
  await world.sleep(30 * SECOND);
  await brokers.start(process);
  await declareAll(world);
  await world.sleep(MINUTE);
}

/** A fixed time is due when the local clock first reaches or passes it. Any other, whenever it is shown. */
function computeTimes(zone: (typeof ZONES)[number], { pattern, isFixed }: (typeof RULES)[number]): number[] {
  const [from, to] = zone.changes.map(Date.parse);
  const toLocal = (ms: number): number => ms + (ms >= from! && ms < to! ? zone.between : zone.outside) * HOUR;
  const matches = (localMs: number): boolean => pattern.test(new Date(localMs).toUTCString());
  const times: number[] = [];
  const firstMs = Math.ceil(START_MS / STEP_MS) * STEP_MS;
  let unreachedMs = toLocal(firstMs);
  for (let ms = firstMs; ms < END_MS; ms += STEP_MS) {
    let hasPassed = false;
    for (; unreachedMs <= toLocal(ms); unreachedMs += STEP_MS) hasPassed ||= matches(unreachedMs);
    if (isFixed ? hasPassed : matches(toLocal(ms))) times.push(ms);
  }
  return times;
}
