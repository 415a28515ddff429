// `npm run suite -- interop --secured`: every client authenticates with every mechanism over every TLS
// version, then produces and consumes.
import { forEachConcurrent } from '@moldau/primitives';
import type { Suite } from '../../../harness/suite.ts';
import { allProbes, type ClientProbe } from './probes.ts';
import { type AuthMethod, startSecuredBroker } from './secured-broker.ts';

export async function runSecured(
  suite: Suite,
  select: (all: readonly ClientProbe[]) => readonly ClientProbe[],
  selectMethods: (all: readonly AuthMethod[], position: number) => readonly AuthMethod[],
  parallel: number,
): Promise<void> {
  const probes = select(allProbes);
  const broker = await startSecuredBroker();
  try {
    await broker.createTopics(
      probes.flatMap((probe) => broker.methods.map((method) => topicName(probe, method))),
    );
    await forEachConcurrent(probes, parallel, (probe) =>
      runProbe(suite, probe, selectMethods(broker.methods, allProbes.indexOf(probe))),
    );
  } finally {
    const reason = await broker.stop();
    suite.check('moldau: stays up', { violations: reason === undefined ? [] : [reason] });
  }
}

const topicName = ({ name }: ClientProbe, method: AuthMethod): string =>
  `${name}-${method.name}`.replaceAll(/[^a-zA-Z0-9.]+/g, '-');

async function runProbe(suite: Suite, probe: ClientProbe, methods: readonly AuthMethod[]): Promise<void> {
  const replay = { client: probe.name };
  const prepared = await suite.setUp(`${probe.name}: start`, () => probe.prepare(), replay);
  if (prepared === undefined) return;
  for (const method of methods) {
    const isToken = method.security.sasl !== undefined && 'delegationToken' in method.security.sasl;
    if (isToken && !prepared.supportsDelegationTokens) continue;
    const roundTrip = () => prepared.roundTrip(method, topicName(probe, method));
    await suite.test(`${probe.name}: ${method.name}`, roundTrip, replay);
  }
  await prepared.close?.();
}
