// Looks for superlinear cost in every array of every API version. Sends n elements, then 4n, and so on, until
// the cost is measurable or a limit is reached. The elements are distinct, repeated or unknown. 4n elements
// must not cost much more than four times as much as n.
import type { ApiCodecs } from '../../fuzz/random-request.ts';
import type { Arena, Deed } from '../arena.ts';
import type { Attack } from '../attack.ts';
import { apiName, everyApiFirst, shuffled } from '../attacked-api.ts';
import { Connection } from '../connection.ts';
import { exchange, type Cost } from '../exchange.ts';
import { plausibleRequest } from '../plausible-request.ts';
import { FILLINGS, RESOURCE_TYPES, type Filling } from '../plausible-values.ts';
import { arraysIn, type FieldPath } from '../request-shape.ts';

const FIRST = 4000;
const FACTOR = 4;
/** A larger cost ratio between 4n and n is superlinear. A ratio of 16 is quadratic. */
const MOST_GROWTH = 8;
/**
 * Minimum CPU time of the larger request for a valid comparison, above the noise of GC and JIT compilation.
 */
const ENOUGH_MS = 80;
/**
 * All cases run up to the first size, then up to the second. The first already reveals quadratic cost cheaply
 * (16,000 squared is 256 million). The second is within moldau.max.array.length and socket.request.max.bytes.
 */
const MOST_ELEMENTS = [16_000, 490_000] as const;
const MOST_BYTES = 95 * 2 ** 20;
const PATIENCE_MS = 20_000;
/**
 * A response to repeated elements is reported if it exceeds both this size and AMPLIFICATION times the
 * request size.
 */
const LARGE_ANSWER_BYTES = 8 * 2 ** 20;
const AMPLIFICATION = 200;

interface Case {
  readonly api: ApiCodecs;
  readonly version: number;
  readonly array: FieldPath;
  readonly filling: Filling;
  readonly resourceType: number;
}

export const arrays: Attack = {
  name: 'arrays',
  weight: 6,
  async run(arena) {
    const cases = casesOf(arena);
    const done: string[] = [];
    for (const most of MOST_ELEMENTS) {
      let count = 0;
      while (!arena.over && count < cases.length) {
        const one = cases[count++] as Case;
        await arena.attempt(() => climb(arena, one, most));
      }
      done.push(`${count} of ${cases.length} arrays with up to ${most} elements`);
    }
    return done.join(', ');
  },
};

/**
 * Returns the cases for each API's highest version first. The order is shuffled, so that short runs with
 * different seeds cover different cases.
 */
function casesOf(arena: Arena): Case[] {
  const highest: Case[] = [];
  const others: Case[] = [];
  for (const api of arena.apis) {
    const { versions, message } = api.request;
    for (const version of versions) {
      for (const array of arraysIn(message, version)) {
        const types = apiName(api).endsWith('Configs') ? RESOURCE_TYPES : [2];
        for (const resourceType of types) {
          for (const filling of FILLINGS) {
            const into = version === versions.at(-1) ? highest : others;
            into.push({ api, version, array, filling, resourceType });
          }
        }
      }
    }
  }
  return [highest, others].flatMap((cases) => everyApiFirst(shuffled(cases, arena.random)));
}

async function climb(arena: Arena, one: Case, most: number): Promise<void> {
  let before: Cost | undefined;
  let count = FIRST;
  for (; count <= most; count *= FACTOR) {
    const cost = await send(arena, one, count);
    if (cost === undefined) break;
    if (cost.answer !== 'frame') {
      const deed = { ...deedOf(one), amount: `${count} elements` };
      const figure = cost.answer === 'closed' ? 'closed' : `none after ${PATIENCE_MS / 1000} s of CPU time`;
      arena.findings.add({ ...deed, kind: 'no response', size: count, figure });
      return await arena.judge(deed, cost.answer === 'silent');
    }
    if (before !== undefined && cost.processorMs >= ENOUGH_MS) {
      if (cost.processorMs / before.processorMs > MOST_GROWTH) await confirm(arena, one, count);
      break;
    }
    before = cost;
  }
  await arena.judge({ ...deedOf(one), amount: `up to ${Math.min(count, most)} elements` });
}

/** Measures both sizes three more times and compares the minimums, to exclude noise. */
async function confirm(arena: Arena, one: Case, count: number): Promise<void> {
  const least = async (elements: number): Promise<number> => {
    let ms = Infinity;
    for (let times = 0; times < 3; times++) {
      ms = Math.min(ms, (await send(arena, one, elements))?.processorMs ?? Infinity);
    }
    return ms;
  };
  const few = await least(count / FACTOR);
  const many = await least(count);
  if (many / few <= MOST_GROWTH) return;
  const figure = `${count / FACTOR} elements ${few.toFixed(0)} ms, ${count} elements ${many.toFixed(0)} ms`;
  arena.findings.add({ ...deedOf(one), kind: 'superlinear cost', size: many / few, figure });
}

/** Returns undefined if the request would be too large. */
async function send(arena: Arena, one: Case, count: number): Promise<Cost | undefined> {
  const { api, version, array, filling, resourceType } = one;
  const frame = plausibleRequest(arena, { api, version, array, count, filling, resourceType });
  if (frame.length > MOST_BYTES) return undefined;
  using connection = await Connection.open(arena.broker.port);
  const cost = await exchange(arena, connection, api, deedOf(one), frame, PATIENCE_MS);
  if (
    filling === 'repeated' &&
    cost.answerBytes > LARGE_ANSWER_BYTES &&
    cost.answerBytes > AMPLIFICATION * frame.length
  ) {
    const figure = `a request of ${frame.length} bytes got a response of ${(cost.answerBytes / 1e6).toFixed(0)} MB`;
    arena.findings.add({ ...deedOf(one), kind: 'response amplification', size: cost.answerBytes, figure });
  }
  return cost;
}

function deedOf({ api, version, array, filling, resourceType }: Case): Deed & { readonly version: number } {
  const type = apiName(api).endsWith('Configs') ? ` (type ${resourceType})` : '';
  return { api: apiName(api), version, where: `${array} ${filling}${type}` };
}
