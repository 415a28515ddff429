// Sends very large requests on many connections concurrently. Whatever the broker retains for each (a fetch
// session, a member, a response) adds up.
import type { Arena } from '../arena.ts';
import type { Attack } from '../attack.ts';
import { apiName, everyApiFirst, shuffled } from '../attacked-api.ts';
import { Connection } from '../connection.ts';
import { patientAnswer } from '../exchange.ts';
import { plausibleRequest, type Shape } from '../plausible-request.ts';
import { arraysIn } from '../request-shape.ts';

const CONNECTIONS = 12;
/** All arrays are tried with the first size, then with the second. */
const ELEMENTS = [50_000, 300_000] as const;
/** Maximum size of one request. Sending all of them over loopback takes about a second. */
const MOST_BYTES = 20 * 2 ** 20;
const PATIENCE_MS = 20_000;

export const crowds: Attack = {
  name: 'concurrent-requests',
  weight: 3,
  short: 1,
  async run(arena) {
    const all = arena.apis.flatMap((api): Shape[] => {
      const version = api.request.versions.at(-1) as number;
      return arraysIn(api.request.message, version).map((array) => ({ api, version, array }));
    });
    const shapes = everyApiFirst(shuffled(all, arena.random));
    const done: string[] = [];
    for (const most of ELEMENTS) {
      let count = 0;
      while (!arena.over && count < shapes.length) {
        const shape = shapes[count++] as Shape;
        await arena.attempt(() => crowd(arena, shape, most));
      }
      done.push(`${count} of ${shapes.length} arrays with up to ${most} elements`);
    }
    return done.join(', ');
  },
};

async function crowd(arena: Arena, shape: Shape, most: number): Promise<void> {
  const few = plausibleRequest(arena, { ...shape, filling: 'unknown', count: 1000 });
  const count = Math.min(most, Math.floor((1000 * MOST_BYTES) / few.length));
  const frame = plausibleRequest(arena, { ...shape, filling: 'unknown', count });
  const connections = await Promise.all(
    Array.from({ length: CONNECTIONS }, () => Connection.open(arena.broker.port)),
  );
  const answers = connections.map(async (connection) => {
    await connection.send(frame);
    return (await patientAnswer(arena, connection, PATIENCE_MS)).kind;
  });
  const silent = (await Promise.all(answers)).includes('silent');
  const deed = { api: apiName(shape.api), version: shape.version, where: `${shape.array} on many connections` };
  const amount = `${CONNECTIONS} connections, ${count} elements each`;
  if (silent) {
    const figure = `after ${PATIENCE_MS / 1000} s of CPU time`;
    arena.findings.add({ ...deed, amount, kind: 'no response', figure });
  }
  await arena.judge({ ...deed, amount });
  for (const connection of connections) connection[Symbol.dispose]();
}
