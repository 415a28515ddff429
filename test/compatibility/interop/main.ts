// `npm run suite -- interop`: runs third-party clients against Moldau. Every scenario must also pass against
// Apache Kafka (`--bootstrap`); otherwise the scenario is wrong. See README.md.
import { forEachConcurrent } from '@moldau/primitives';
import { CLEAN_EXIT } from '@moldau/runtime/test-support';
import { BUCKET_FLAG, startMoldau, usesBucket } from '../../harness/broker-under-test.ts';
import { flag, UsageError } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { runAdoptSuite } from './adopt/run-adopt.ts';
import type { Scenario } from './client.ts';
import { installNodeClients } from './clients-node/install.ts';
import { allClients } from './clients/all-clients.ts';
import { previousJavaTools } from './clients/java-tools.ts';
import { loadRows, type Row, writeRowsFile } from './dataset.ts';
import { runJavaCodec } from './java-codec/java-codec.ts';
import { runJavaRecords } from './java-records/run-java-records.ts';
import { runClient } from './run-client.ts';
import { allScenarios } from './scenarios.ts';

/** With `--short`, each client runs one in this many cases. With six clients, each case then runs twice. */
const SHORT_STRIDE = 3;

const suite = new Suite('interop', {
  bootstrap: flag.text('uses a running broker, such as Apache Kafka as an oracle', 'HOST:PORT'),
  on: flag.choice('cluster starts three processes on PostgreSQL and S3', ['embedded', 'cluster']),
  ...BUCKET_FLAG,
  client: flag.texts('runs only this client', 'NAME'),
  scenario: flag.texts('runs only the scenarios whose name contains this text'),
  parallel: flag.integer('clients that run concurrently', 2),
  short: flag.boolean('divides the scenarios or the mechanisms among the clients'),
  secured: flag.boolean('tests every SASL mechanism and TLS version instead of the scenarios'),
  codecs: flag.boolean("only compares the codecs and file formats with Kafka's Java classes"),
  docs: flag.boolean('only runs the examples of the documentation'),
  seed: flag.seed(),
});
const bucket = usesBucket(suite);
const { flags } = suite;
if (
  (flags.secured || flags.codecs || flags.docs) &&
  (flags.on === 'cluster' || flags.bootstrap !== undefined || flags.scenario.length > 0)
)
  suite.rejectFlags('--secured, --codecs and --docs cannot be combined with --on, --bootstrap or --scenario');

function selectClients<Client extends { readonly name: string }>(all: readonly Client[]): readonly Client[] {
  const names = all.map(({ name }) => name);
  const unknown = flags.client.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new UsageError(`--client ${unknown}: expected one of ${names.join(', ')}`);
  return all.filter(({ name }) => flags.client.length === 0 || flags.client.includes(name));
}

/** Returns the cases that the client at this position runs. */
function selectCases<Case>(cases: readonly Case[], position: number): readonly Case[] {
  return cases.filter((_, index) => !flags.short || (index + position) % SHORT_STRIDE === 0);
}

async function runClients(rows: readonly Row[]): Promise<void> {
  const available = allClients.filter((client) => !flags.short || client !== previousJavaTools);
  const clients = selectClients(available);
  const moldau =
    flags.bootstrap === undefined
      ? await startMoldau(
          ['--set', 'group.initial.rebalance.delay.ms=0'],
          flags.on === 'cluster' ? { bucket } : undefined,
        )
      : undefined;
  const bootstrap = moldau?.bootstrap ?? flags.bootstrap ?? '';
  print(
    `${moldau === undefined ? 'broker' : `moldau (ready in ${moldau.readyMs.toFixed(0)} ms)`} at ${bootstrap}`,
  );
  const unmatched = new Set(flags.scenario);
  const isSelected = ({ name, moldauOnly }: Scenario): boolean => {
    if (moldauOnly && moldau === undefined) return false;
    const matches = flags.scenario.filter((part) => name.includes(part));
    for (const part of matches) unmatched.delete(part);
    return flags.scenario.length === 0 || matches.length > 0;
  };
  await forEachConcurrent(clients, flags.parallel, (factory) => {
    const scenarios = selectCases(allScenarios, available.indexOf(factory));
    return runClient(suite, { factory, bootstrap, rows, scenarios, isSelected });
  });
  if (unmatched.size > 0) throw new Error(`No client has run a scenario named ${[...unmatched].join(', ')}.`);
  if (moldau === undefined) return;
  await suite.test('moldau: stays up, then stops on SIGTERM', async () => {
    const earlyExit = moldau.exited();
    const exit = earlyExit ?? (await moldau.stop());
    if (earlyExit !== undefined || exit !== CLEAN_EXIT) throw new Error(`moldau ${exit}: ${moldau.log()}`);
  });
}

/** Compares with Kafka's Java codecs and file formats. */
async function compareCodecs(): Promise<void> {
  const compare = (name: string, run: Parameters<Suite['test']>[1]): Promise<boolean> =>
    suite.test(`Kafka's Java classes: ${name}`, run, { codecs: true, on: undefined, bootstrap: undefined });
  await compare('messages', async () => {
    const { pairs, layouts, messages, failures } = await runJavaCodec(flags.seed);
    const summary = `${pairs} (API, version) pairs and ${layouts} layouts, ${messages} messages`;
    return { summary, violations: failures };
  });
  await compare('record batches', async () => {
    const { checks, failures } = await runJavaRecords(flags.seed);
    return { summary: `${checks} batches and records`, violations: failures };
  });
  await compare('log directories, both directions', async () => {
    const { lines, files, failures } = await runAdoptSuite();
    const summary = `${lines} lines from adopted directories, ${files} files read by Kafka's DumpLogSegments`;
    return { summary, violations: failures };
  });
}

async function runDocExamples(): Promise<void> {
  const { DOC_EXAMPLES } = await import('./doc-examples.ts');
  for (const [name, run] of Object.entries(DOC_EXAMPLES))
    await suite.test(`documentation: ${name}`, run, { docs: true, on: undefined, bootstrap: undefined });
}

await suite.run(async () => {
  if (flags.codecs) return await compareCodecs();
  await installNodeClients();
  if (flags.docs) return await runDocExamples();
  const rows = loadRows(Date.now());
  writeRowsFile(rows);
  if (flags.secured) {
    const { runSecured } = await import('./secured/run-secured.ts');
    return await runSecured(suite, selectClients, selectCases, flags.parallel);
  }
  await runClients(rows);
  if (flags.client.length > 0 || flags.scenario.length > 0) return;
  await runDocExamples();
  await compareCodecs();
});
