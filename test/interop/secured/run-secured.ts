// `npm run test:interop -- --secured`: every client authenticates with every mechanism over every TLS
// version, then produces and consumes.
import { installClientsNode } from '../clients-node/folder.ts';
import { loadRows } from '../dataset.ts';
import { isToleratedGap } from '../missing-tool.ts';
import type { InteropOptions } from '../options.ts';
import type { Result } from '../result.ts';
import { writeRowsFile } from '../rows-file.ts';
import { startLockedBroker, type Way } from './locked-broker.ts';
import { allVisitors } from './all-visitors.ts';
import type { Visiting, Visitor } from './visitor.ts';

export async function runSecured(
  { clients, parallel }: Pick<InteropOptions, 'clients' | 'parallel'>,
  results: Result[],
): Promise<void> {
  await installClientsNode();
  writeRowsFile(loadRows(Date.now()));
  const visitors = allVisitors.filter(({ name }) => clients?.includes(name) ?? true);
  const broker = await startLockedBroker();
  try {
    await broker.createTopics(visitors.flatMap((visitor) => broker.ways.map((way) => topicOf(visitor, way))));
    const queue = [...visitors];
    const worker = async (): Promise<void> => {
      for (let visitor = queue.shift(); visitor !== undefined; visitor = queue.shift())
        await goThrough(visitor, broker.ways, results);
    };
    await Promise.all(Array.from({ length: parallel }, worker));
  } finally {
    const reason = await broker.stop();
    const outcome = reason === undefined ? 'pass' : 'fail';
    results.push({ client: 'moldau', scenario: 'stays up', outcome, reason: reason ?? '', seconds: 0 });
  }
}

const topicOf = ({ name }: Visitor, way: Way): string =>
  `${name}-${way.name}`.replaceAll(/[^a-zA-Z0-9.]+/g, '-');

async function goThrough(visitor: Visitor, ways: readonly Way[], results: Result[]): Promise<void> {
  const client = visitor.name;
  const attempt = async <T>(scenario: string, what: () => Promise<T>): Promise<T | undefined> => {
    const started = performance.now();
    const report = (outcome: Result['outcome'], reason = ''): void => {
      const seconds = (performance.now() - started) / 1000;
      results.push({ client, scenario, outcome, reason, seconds });
      process.stdout.write(`${outcome} ${client}: ${scenario} (${seconds.toFixed(1)} s) ${reason}\n`);
    };
    try {
      const done = await what();
      report('pass');
      return done;
    } catch (error) {
      report(isToleratedGap(error) ? 'skip' : 'fail', (error as Error).message);
      return undefined;
    }
  };
  const visiting: Visiting | undefined = await attempt('start', () => visitor.prepare());
  if (visiting === undefined) return;
  for (const way of ways) {
    const isToken = way.security.sasl !== undefined && 'delegationToken' in way.security.sasl;
    if (isToken && !visiting.knowsTokens) continue;
    await attempt(way.name, () => visiting.visit(way, topicOf(visitor, way)));
  }
  await visiting.close?.();
}
