// Resets connections during a request, immediately after it, or while responses are in flight. The broker
// must release all their resources.
import type { Arena } from '../arena.ts';
import type { Attack } from '../attack.ts';
import { Connection } from '../connection.ts';
import { plausibleRequest } from '../plausible-request.ts';
import { arraysIn } from '../request-shape.ts';
import { openFiles } from '../process-figures.ts';

const AT_A_TIME = 20;
const ROUNDS = 5;
const MOST_ELEMENTS = 3000;
/** Time allowed for the broker to close its side. */
const NOTICE_MS = 10_000;
/** Allowance for segments and other files that the broker opens in the meantime. */
const OTHER_FILES = 100;

export const deserters: Attack = {
  name: 'abrupt-disconnects',
  weight: 1,
  short: 1,
  async run(arena) {
    let gone = 0;
    for (; !arena.over; gone += ROUNDS * AT_A_TIME) await arena.attempt(() => desertAll(arena));
    return `${gone} connections`;
  },
};

async function desertAll(arena: Arena): Promise<void> {
  const { pid } = arena.broker;
  const before = openFiles(pid);
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(Array.from({ length: AT_A_TIME }, () => desert(arena)));
  }
  const end = performance.now() + NOTICE_MS;
  const left = (): number => openFiles(pid) - before - OTHER_FILES;
  while (left() > 0 && performance.now() < end) await new Promise((resolve) => setTimeout(resolve, 100));
  const deed = { api: 'all', where: 'abrupt disconnects' };
  if (left() > 0) {
    const figure = `${before} open files before, ${openFiles(pid)} after`;
    arena.findings.add({ ...deed, kind: 'leaked file descriptors', figure });
  }
  await arena.judge(deed);
}

async function desert(arena: Arena): Promise<void> {
  const { random } = arena;
  const api = arena.apis[random(arena.apis.length)] as (typeof arena.apis)[0];
  const version = api.request.versions[random(api.request.versions.length)] as number;
  const arrays = arraysIn(api.request.message, version);
  const array = arrays[random(arrays.length)];
  const frame = plausibleRequest(arena, { api, version, array, count: random(MOST_ELEMENTS) });
  const connection = await Connection.open(arena.broker.port);
  await connection.send(random(2) === 0 ? frame : frame.subarray(0, random(frame.length)));
  if (random(2) === 0) await new Promise((resolve) => setTimeout(resolve, random(20)));
  connection.reset();
}
