// `npm run suite -- interop`: runs third-party clients against Moldau. Every scenario must also pass against
// Apache Kafka (`--bootstrap`); otherwise the scenario is wrong. See README.md.
import { CLEAN_EXIT } from '@moldau/runtime/test-support';
import { type MoldauProcess, startMoldau } from '../harness/broker-under-test.ts';
import { isSkippable } from '../harness/missing-tool.ts';
import { runAdoptSuite } from './adopt/run-adopt.ts';
import type { ClientFactory } from './client.ts';
import { installNodeClients } from './clients-node/install.ts';
import { allClients } from './clients/all-clients.ts';
import { loadRows, writeRowsFile } from './dataset.ts';
import { runJavaCodec } from './java-codec/java-codec.ts';
import { runJavaRecords } from './java-records/run-java-records.ts';
import { type InteropOptions, parseOptions, USAGE } from './options.ts';
import { type Result, resultTable, summary } from './result.ts';
import { runClient } from './run-client.ts';

async function main(): Promise<number> {
  let options: InteropOptions;
  try {
    options = parseOptions(process.argv.slice(2));
    for (const name of options.secured ? [] : (options.clients ?? [])) {
      if (!allClients.some((client) => client.name === name)) {
        throw new Error(
          `--client ${name}: expected one of ${allClients.map((client) => client.name).join(', ')}`,
        );
      }
    }
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${USAGE}\n`);
    return 2;
  }
  const results: Result[] = [];
  const started = performance.now();
  if (options.secured) {
    const { runSecured } = await import('./secured/run-secured.ts');
    await runSecured(options, results);
  } else await runClients(options, results);
  if (!options.secured && options.clients === undefined && options.scenarios === undefined)
    await runCodecSuites(results);
  const { line, ok } = summary(results);
  const seconds = ((performance.now() - started) / 1000).toFixed(0);
  process.stdout.write(`\n${resultTable(results)}\n\ninterop: ${seconds} s\n${line}\n`);
  return ok ? 0 : 1;
}

async function runClients(options: InteropOptions, results: Result[]): Promise<void> {
  await installNodeClients();
  const rows = loadRows(Date.now());
  writeRowsFile(rows);
  let moldau: MoldauProcess | undefined;
  try {
    if (options.bootstrap === undefined)
      moldau = await startMoldau(['--set', 'group.initial.rebalance.delay.ms=0'], options.cluster);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    results.push({ client: 'moldau', scenario: 'starts', outcome: 'fail', reason, seconds: 0 });
    return;
  }
  const bootstrap = moldau?.bootstrap ?? options.bootstrap ?? '';
  process.stdout.write(
    `interop: ${moldau === undefined ? 'broker' : `moldau (ready in ${moldau.readyMs.toFixed(0)} ms)`} at ${bootstrap}\n`,
  );
  const queue: ClientFactory[] = allClients.filter(({ name }) => options.clients?.includes(name) ?? true);
  const worker = async (): Promise<void> => {
    for (let factory = queue.shift(); factory !== undefined; factory = queue.shift()) {
      await runClient({
        factory,
        bootstrap,
        rows,
        isSelected: ({ name }) => options.scenarios?.some((part) => name.includes(part)) ?? true,
        report(result) {
          results.push(result);
          const mark = { pass: 'ok  ', fail: 'FAIL', skip: 'skip' }[result.outcome];
          process.stdout.write(
            `${mark} ${result.client}: ${result.scenario} (${result.seconds.toFixed(1)} s) ${result.reason}`.trimEnd() +
              '\n',
          );
        },
      });
    }
  };
  await Promise.all(Array.from({ length: options.parallel }, worker));
  if (moldau !== undefined) await stopAndCheck(moldau, results);
}

/** Checks that the broker survived the run and shuts down cleanly. */
async function stopAndCheck(moldau: MoldauProcess, results: Result[]): Promise<void> {
  const earlyExit = moldau.exited();
  const exit = earlyExit ?? (await moldau.stop());
  const ok = earlyExit === undefined && exit === CLEAN_EXIT;
  const reason = ok ? '' : `moldau ${exit}: ${moldau.log()}`;
  results.push({
    client: 'moldau',
    scenario: 'stays up, then stops on SIGTERM',
    outcome: ok ? 'pass' : 'fail',
    reason,
    seconds: 0,
  });
}

/** Compares with Kafka's Java codecs and file formats. Each comparison is one row of the table. */
async function runCodecSuites(results: Result[]): Promise<void> {
  await runSuite(results, 'messages', async () => {
    const { pairs, layouts, messages, failures } = await runJavaCodec();
    return {
      description: `${pairs} (API, version) pairs and ${layouts} layouts, ${messages} messages`,
      failures,
    };
  });
  await runSuite(results, 'record batches', async () => {
    const { checks, failures } = await runJavaRecords();
    return { description: `${checks} batches and records`, failures };
  });
  await runSuite(results, 'log directories, both directions', async () => {
    const { lines, files, failures } = await runAdoptSuite();
    return {
      description: `${lines} lines from adopted directories, ${files} files read by Kafka's DumpLogSegments`,
      failures,
    };
  });
}

async function runSuite(
  results: Result[],
  scenario: string,
  run: () => Promise<{ description: string; failures: readonly string[] }>,
): Promise<void> {
  const started = performance.now();
  const client = "Kafka's Java classes";
  const report = (outcome: Result['outcome'], reason: string): void => {
    const seconds = (performance.now() - started) / 1000;
    results.push({ client, scenario, outcome, reason, seconds });
    process.stdout.write(`${outcome} ${client}: ${scenario} (${seconds.toFixed(1)} s) ${reason}\n`);
  };
  try {
    const { description, failures } = await run();
    if (failures.length === 0) report('pass', description);
    else
      report('fail', `${failures.length} differences in ${description}: ${failures.slice(0, 5).join('; ')}`);
  } catch (error) {
    report(isSkippable(error) ? 'skip' : 'fail', error instanceof Error ? error.message : String(error));
  }
}

process.exitCode = await main();
