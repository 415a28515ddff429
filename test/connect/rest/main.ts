// `npm run test:connect-rest`: sends the same calls to a Kafka Connect worker and a Moldau worker, and
// compares the responses. Fails on any unintended difference. See ../README.md.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '@moldau/client';
import { serveConnectors } from '@moldau/connect';
import { startBroker, type TestBroker } from '@moldau/testing';
import { freePorts } from '../../crash/free-ports.ts';
import { JavaPrograms } from '../../crash/java-programs.ts';
import { cacheFolder } from '../../interop/cache-folder.ts';
import { isToleratedGap } from '../../interop/missing-tool.ts';
import { differences } from '../../oracle/compare.ts';
import { startWorker } from '../worker.ts';
import { type Call, CALLS } from './calls.ts';
import { MEANT } from './meant-differences.ts';

const { values: options } = parseArgs({ options: { show: { type: 'boolean', default: false } } });
const say = (line: string): void => void process.stdout.write(`${line}\n`);
/** Reached only on failure. On a busy machine, a step that normally takes seconds can take a minute. */
const PATIENCE_MS = 90_000;
const PAUSE_MS = 50;
/** A rebalancing worker briefly rejects changes with this message. The call is then retried. */
const NOT_NOW = /Cannot complete request (momentarily|because of a conflicting operation)/;

interface Worker {
  /** host:port */
  readonly address: string;
  readonly file: string;
}

/** Returns the status, the Location header and the body, with worker-specific values normalized. */
async function ask({ address, file }: Worker, { call, body, type, until = /(?:)/ }: Call): Promise<object> {
  const [method = '', path = ''] = call.split(' ');
  const text = typeof body === 'string' ? body : JSON.stringify(body)?.replaceAll('{file}', file);
  const end = performance.now() + PATIENCE_MS;
  for (;;) {
    const answer = await fetch(`http://${address}${path}`, {
      method,
      ...(text === undefined ? {} : { body: text, headers: { 'content-type': type ?? 'application/json' } }),
    });
    const told = (await answer.text())
      .replaceAll(address, 'WORKER')
      .replaceAll(file, 'FILE')
      .replace(/("kafka_cluster_id":)"[^"]+"/, '$1"CLUSTER"');
    if ((until.test(told) && !NOT_NOW.test(told)) || performance.now() > end)
      return {
        status: answer.status,
        location: answer.headers.get('location')?.replace(/^http:\/\/[^/]+/, ''),
        body: parsed(told),
      };
    await sleep(PAUSE_MS);
  }
}

function parsed(text: string): unknown {
  try {
    return text === '' ? 'none' : JSON.parse(text);
  } catch {
    return text;
  }
}

/** Returns the number of calls with unintended differences, plus the number of stale intended differences. */
async function compareAll(kafka: Worker, moldau: Worker): Promise<number> {
  const used = new Set<object>();
  let failed = 0;
  for (const call of CALLS) {
    const [theirs, ours] = await Promise.all([ask(kafka, call), ask(moldau, call)]);
    if (options.show)
      say(`${call.name}: ${call.call}\n  kafka  ${JSON.stringify(theirs)}\n  moldau ${JSON.stringify(ours)}`);
    const found = differences(theirs, ours).map((difference) => {
      const meant = MEANT.find(
        ({ calls, path }) => calls.includes(call.name) && difference.path.startsWith(path),
      );
      if (meant !== undefined) used.add(meant);
      return { ...difference, meant };
    });
    const unmeant = found.filter(({ meant }) => meant === undefined);
    for (const { where, kafka: left, moldau: right } of unmeant)
      say(`DIFFERENT ${call.name} (${call.call}): ${where}: Kafka Connect ${left}, Moldau ${right}`);
    if (unmeant.length > 0) failed++;
  }
  for (const meant of MEANT) {
    if (used.has(meant)) say(`intended: ${meant.calls.join('; ')}: ${meant.reason}`);
    else say(`NO LONGER DIFFERENT ${meant.calls.join('; ')}, ${meant.path}: remove it from the intended differences`);
  }
  return failed + MEANT.filter((meant) => !used.has(meant)).length;
}

/** Produces a record for the connector to read. */
async function fill({ brokers }: TestBroker): Promise<void> {
  await using kafka = connect({ brokers });
  await kafka.producer().send('lines', { key: null, value: Buffer.from('a line') });
}

async function run(): Promise<number> {
  const programs = await JavaPrograms.install('java-connect', join(import.meta.dirname, '..'));
  // Each worker gets a separate broker, because connectors with the same name would share a consumer group.
  await using broker = await startBroker({ topics: { lines: 1 } });
  await using own = await startBroker({ topics: { lines: 1 } });
  await Promise.all([broker, own].map(fill));
  const folder = join(cacheFolder, `connect-rest-${process.pid}`);
  mkdirSync(folder, { recursive: true });
  const port = await freePorts(1);
  let failure: Error | undefined;
  const java = startWorker({
    programs,
    bootstrap: broker.brokers.join(),
    group: 'java',
    port,
    folder,
    exactlyOnce: false,
    onFailure: (error) => (failure = error),
  });
  try {
    await using moldau = await serveConnectors({
      kafka: { brokers: own.brokers },
      listen: { host: '127.0.0.1', port: 0 },
      allow: { paths: [folder] },
    });
    const theirs = { address: `127.0.0.1:${port}`, file: join(folder, 'kafka.txt') };
    await started(theirs, () => failure);
    return await compareAll(theirs, { address: moldau.address, file: join(folder, 'moldau.txt') });
  } finally {
    await java.kill();
    rmSync(folder, { recursive: true, force: true });
  }
}

async function started({ address }: Worker, failure: () => Error | undefined): Promise<void> {
  const end = performance.now() + PATIENCE_MS;
  for (;;) {
    const healthy = await fetch(`http://${address}/health`).then(
      ({ ok }) => ok,
      () => false,
    );
    if (healthy) return;
    const why = failure();
    if (why !== undefined) throw why;
    if (performance.now() > end) throw new Error('the Kafka Connect worker did not start in time');
    await sleep(PAUSE_MS);
  }
}

const begun = performance.now();
try {
  const failed = await run();
  say(
    `${CALLS.length - failed} passed, ${failed} failed, 0 skipped in ${((performance.now() - begun) / 1000).toFixed(0)} s`,
  );
  process.exitCode = failed === 0 ? 0 : 1;
} catch (error) {
  const skipped = isToleratedGap(error);
  say(`connect-rest: ${error instanceof Error ? error.message : String(error)}`);
  say(`0 passed, ${skipped ? '0 failed, 1 skipped' : '1 failed, 0 skipped'}`);
  process.exitCode = skipped ? 0 : 1;
}
