// `npm run suite -- interop --secured`: every client authenticates with every mechanism over every TLS
// version, then produces and consumes.
import { isSkippable } from '../../harness/missing-tool.ts';
import { installNodeClients } from '../clients-node/install.ts';
import { loadRows, writeRowsFile } from '../dataset.ts';
import type { InteropOptions } from '../options.ts';
import type { Result } from '../result.ts';
import { allProbes, type ClientProbe, type PreparedProbe } from './probes.ts';
import { type AuthMethod, startSecuredBroker } from './secured-broker.ts';

export async function runSecured(
  { clients, parallel }: Pick<InteropOptions, 'clients' | 'parallel'>,
  results: Result[],
): Promise<void> {
  await installNodeClients();
  writeRowsFile(loadRows(Date.now()));
  const probes = allProbes.filter(({ name }) => clients?.includes(name) ?? true);
  const broker = await startSecuredBroker();
  try {
    await broker.createTopics(
      probes.flatMap((probe) => broker.methods.map((method) => topicName(probe, method))),
    );
    const queue = [...probes];
    const worker = async (): Promise<void> => {
      for (let probe = queue.shift(); probe !== undefined; probe = queue.shift())
        await runProbe(probe, broker.methods, results);
    };
    await Promise.all(Array.from({ length: parallel }, worker));
  } finally {
    const reason = await broker.stop();
    const outcome = reason === undefined ? 'pass' : 'fail';
    results.push({ client: 'moldau', scenario: 'stays up', outcome, reason: reason ?? '', seconds: 0 });
  }
}

const topicName = ({ name }: ClientProbe, method: AuthMethod): string =>
  `${name}-${method.name}`.replaceAll(/[^a-zA-Z0-9.]+/g, '-');

async function runProbe(
  probe: ClientProbe,
  methods: readonly AuthMethod[],
  results: Result[],
): Promise<void> {
  const client = probe.name;
  const attempt = async <T>(scenario: string, action: () => Promise<T>): Promise<T | undefined> => {
    const started = performance.now();
    const report = (outcome: Result['outcome'], reason = ''): void => {
      const seconds = (performance.now() - started) / 1000;
      results.push({ client, scenario, outcome, reason, seconds });
      process.stdout.write(`${outcome} ${client}: ${scenario} (${seconds.toFixed(1)} s) ${reason}\n`);
    };
    try {
      const result = await action();
      report('pass');
      return result;
    } catch (error) {
      report(isSkippable(error) ? 'skip' : 'fail', (error as Error).message);
      return undefined;
    }
  };
  const prepared: PreparedProbe | undefined = await attempt('start', () => probe.prepare());
  if (prepared === undefined) return;
  for (const method of methods) {
    const isToken = method.security.sasl !== undefined && 'delegationToken' in method.security.sasl;
    if (isToken && !prepared.supportsDelegationTokens) continue;
    await attempt(method.name, () => prepared.roundTrip(method, topicName(probe, method)));
  }
  await prepared.close?.();
}
