// `npm run suite -- fuzz`: the wire protocol fuzzer. See README.md.
import { CLEAN_EXIT, freePort } from '@moldau/runtime/test-support';
import { ApiKey, isExtensionApi } from '@moldau/protocol';
import { randomBelow } from '@moldau/protocol/test-support';
import { type MoldauProcess, startMoldau } from '../../harness/broker-under-test.ts';
import { flag } from '../../harness/flags.ts';
import { openSockets } from '../../harness/process-tree.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { print, Suite } from '../../harness/suite.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { allAttacks, closeHalfOpen, type Target } from './attacks.ts';
import { ControlClient } from './control-client.ts';
import { Findings } from './findings.ts';
import {
  createFuzzTopics,
  GROUP_NAMES,
  type KnownNames,
  MIRRORED_TOPIC,
  TOPIC_NAMES,
} from './known-names.ts';
import { megabytes, MemoryMonitor } from './memory-monitor.ts';
import { apiCodecs, hashName, RequestGenerator } from './random-request.ts';
import { probe } from './probe.ts';

/** The attacks keep about 300 connections open. */
const MAX_SOCKETS = 2000;
/** A closed port, so that the broker of `--bootstrap` gets no mirror. */
const NO_SOURCE = '127.0.0.1:1';

const suite = new Suite('fuzz', {
  bootstrap: flag.text('attacks a running broker', 'HOST:PORT'),
  rounds: flag.integer('the rounds, each of about a second', 60),
  seed: flag.seed(),
  only: flag.choices(
    'the attacks',
    allAttacks.map(({ name }) => name),
  ),
});
const { flags } = suite;
const { seed, rounds } = flags;
const attacks = allAttacks.filter(({ name }) => flags.only.includes(name));

async function run(): Promise<{ violations: string[] }> {
  const findings = new Findings();
  const saslPort = await freePort();
  const moldau =
    flags.bootstrap === undefined
      ? await startMoldau([
          '--set',
          'group.initial.rebalance.delay.ms=0',
          '--set',
          `listeners=PLAINTEXT://127.0.0.1:1,LOGIN://127.0.0.1:${saslPort}`,
          '--set',
          'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT',
          '--set',
          'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
        ])
      : undefined;
  let source: MoldauProcess | undefined;
  try {
    source = moldau && (await startSource());
    const bootstrap = moldau?.bootstrap ?? flags.bootstrap ?? '';
    const managed = moldau && { ...moldau, saslPort };
    await attackBroker(managed, bootstrap, source?.bootstrap ?? NO_SOURCE, findings);
  } catch (error) {
    findings.add('the run was aborted', (error as Error).stack);
  } finally {
    if (moldau !== undefined) await stopAndCheck(moldau, findings);
    if (source !== undefined) await stopAndCheck(source, findings);
  }
  return { violations: findings.lines() };
}

/** Starts the broker that random mirrors copy. */
async function startSource(): Promise<MoldauProcess> {
  const source = await startMoldau();
  const [host = '', port] = source.bootstrap.split(':');
  await createFuzzTopics(host, Number(port), [MIRRORED_TOPIC]);
  return source;
}

async function attackBroker(
  moldau: (MoldauProcess & { readonly saslPort: number }) | undefined,
  bootstrap: string,
  source: string,
  findings: Findings,
): Promise<void> {
  const [host = '', portText = ''] = (bootstrap.split(',')[0] ?? '').split(':');
  const port = Number(portText);
  const controlClient = await ControlClient.start(bootstrap, findings);
  const advertised = new Set((await probe(host, port, DEFAULT_TIMEOUT_MS)).apis.map(({ apiKey }) => apiKey));
  const apis = await apiCodecs();
  const names: KnownNames = {
    topics: await createFuzzTopics(host, port, TOPIC_NAMES),
    groups: GROUP_NAMES,
    source,
  };
  const counts = new Map<string, number>();
  const notes = new Findings();
  const memory = moldau === undefined ? undefined : new MemoryMonitor(moldau.pid);
  const finished = new AbortController();

  const attackRounds = attacks.map((attack) => {
    // Seed each attack from its name, not its position in the list, so that `--only` replays the same
    // requests.
    const random = randomBelow(seed + hashName(attack.name));
    const target: Target = {
      host,
      port,
      saslPort: moldau?.saslPort,
      apis,
      findings,
      notes,
      requests: new RequestGenerator(
        // The broker advertises its extensions only to Moldau's client, but any client can send them.
        [...apis].filter(([key]) => advertised.has(key) || isExtensionApi(key)).map(([, api]) => api),
        names,
        random,
      ),
      mirrorRequests: new RequestGenerator(
        [apis.get(ApiKey.AlterMirror)!, apis.get(ApiKey.DescribeMirrors)!],
        names,
        random,
      ),
      allApiRequests: new RequestGenerator([...apis.values()], names, random),
      count: (name, by = 1) => counts.set(name, (counts.get(name) ?? 0) + by),
    };
    return async (): Promise<void> => {
      try {
        for (let run = 0; run < attack.runsPerRound; run++) await attack.run(target, random);
      } catch (error) {
        findings.add(
          `the attack "${attack.name}" itself failed`,
          error instanceof Error ? (error.stack ?? '') : String(error),
        );
      }
    };
  });
  const attacking = (async () => {
    for (let round = 0; round < rounds && moldau?.exited() === undefined; round++) {
      await Promise.all(attackRounds.map((runRound) => runRound()));
      memory?.sample();
    }
    finished.abort();
  })();
  const delays: number[] = [];
  const probing = (async () => {
    while (!finished.signal.aborted) {
      try {
        delays.push((await probe(host, port, DEFAULT_TIMEOUT_MS)).ms);
      } catch (error) {
        findings.add('ApiVersions under attack', error instanceof Error ? error.message : String(error));
      }
      const sockets = moldau === undefined ? 0 : openSockets(moldau.pid);
      if (sockets > MAX_SOCKETS) findings.add('the broker keeps closed connections', `${sockets} sockets`);
      await stimulusDelay(250);
    }
  })();
  await Promise.all([attacking, probing, controlClient.run(finished.signal)]);
  closeHalfOpen();
  await controlClient.stop();
  await probe(host, port, DEFAULT_TIMEOUT_MS).catch((error: unknown) => {
    findings.add('ApiVersions after the attack', error instanceof Error ? error.message : String(error));
  });
  const growth = memory?.growth();
  if (growth !== undefined) findings.add('memory grows', growth);
  report(counts, delays, controlClient, memory);
  for (const line of notes.lines()) print(`  note: ${line}`);
}

function report(
  counts: ReadonlyMap<string, number>,
  delays: number[],
  controlClient: ControlClient,
  memory: MemoryMonitor | undefined,
): void {
  for (const [name, count] of [...counts].sort(([a], [b]) => (a < b ? -1 : 1))) print(`  ${name}: ${count}`);
  delays.sort((a, b) => a - b);
  const at = (quantile: number): string =>
    `${(delays[Math.floor((delays.length - 1) * quantile)] ?? 0).toFixed(0)} ms`;
  print(
    `  ApiVersions on a new connection: p50 ${at(0.5)}, p99 ${at(0.99)}, max ${at(1)} (${delays.length} times)`,
  );
  print(
    `  control client: ${controlClient.rounds} rounds of 200 records, slowest ` +
      `${controlClient.slowestMs.toFixed(0)} ms`,
  );
  if (memory !== undefined)
    print(`  memory: ${megabytes(memory.last)} at the end, peak ${megabytes(memory.peak)}`);
}

async function stopAndCheck(moldau: MoldauProcess, findings: Findings): Promise<void> {
  const died = moldau.exited();
  if (died !== undefined) findings.add('the broker died', `${died}: ${moldau.log()}`);
  const exit = await moldau.stop();
  if (died === undefined && exit !== CLEAN_EXIT)
    findings.add('the broker did not stop cleanly', `${exit}: ${moldau.log()}`);
}

await suite.run(() => suite.test(`the broker survives ${attacks.length} attacks`, run));
