// Sends very large requests on many connections concurrently. Whatever the broker retains for each (a fetch
// session, a member, a response) adds up.
import { isExtensionApi } from '@moldau/protocol';
import { RawConnection } from '../../../harness/raw-connection.ts';
import { shuffled } from '../../../harness/shuffle.ts';
import { readResponse } from '../exchange.ts';
import type { Attack, AttackHarness } from '../harness.ts';
import { plausibleRequest, type RequestShape } from '../plausible-requests.ts';
import { apiName, interleaveByApi, listArrays } from '../request-shape.ts';

const CONNECTIONS = 12;
/** All arrays are tried with the first size, then with the second. */
const ELEMENTS = [50_000, 300_000] as const;
/** Maximum size of one request. Sending all of them over loopback takes about a second. */
const MAX_BYTES = 20 * 2 ** 20;
const TIMEOUT_MS = 20_000;

export const concurrentRequests: Attack = {
  name: 'concurrent-requests',
  weight: 3,
  short: 1,
  async run(harness) {
    const all = harness.apis.flatMap((api): RequestShape[] => {
      const version = api.request.versions.at(-1) as number;
      return listArrays(api.request.message, version).map((array) => ({ api, version, array }));
    });
    // The costs of the cases differ widely, so a new extension must not change the one case of `--short`.
    const { kafka = [], extensions = [] } = Object.groupBy(all, ({ api }) =>
      isExtensionApi(api.request.message.apiKey) ? 'extensions' : 'kafka',
    );
    const shapes = interleaveByApi([kafka, extensions].flatMap((part) => shuffled(part, harness.random)));
    const done: string[] = [];
    for (const maxElements of ELEMENTS) {
      let count = 0;
      while (!harness.exhausted && count < shapes.length) {
        const shape = shapes[count++] as RequestShape;
        await harness.attempt(() => sendConcurrently(harness, shape, maxElements));
      }
      done.push(`${count} of ${shapes.length} arrays with up to ${maxElements} elements`);
    }
    return done.join(', ');
  },
};

async function sendConcurrently(
  harness: AttackHarness,
  shape: RequestShape,
  maxElements: number,
): Promise<void> {
  const sample = plausibleRequest(harness, { ...shape, fillMode: 'unknown', count: 1000 });
  const count = Math.min(maxElements, Math.floor((1000 * MAX_BYTES) / sample.length));
  const frame = plausibleRequest(harness, { ...shape, fillMode: 'unknown', count });
  const connections = await Promise.all(
    Array.from({ length: CONNECTIONS }, () => RawConnection.open(harness.broker.port)),
  );
  const responses = connections.map(async (connection) => {
    await connection.send(frame);
    return (await readResponse(harness, connection, TIMEOUT_MS)).kind;
  });
  const timedOut = (await Promise.all(responses)).includes('timeout');
  const label = {
    api: apiName(shape.api),
    version: shape.version,
    where: `${shape.array} on many connections`,
  };
  const amount = `${CONNECTIONS} connections, ${count} elements each`;
  if (timedOut) {
    const detail = `after ${TIMEOUT_MS / 1000} s of CPU time`;
    harness.findings.add({ ...label, amount, kind: 'no response', detail });
  }
  await harness.checkHealth({ ...label, amount });
  for (const connection of connections) connection[Symbol.dispose]();
}
