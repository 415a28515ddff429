// `npm run suite -- hostile`: attacks a broker with expensive but well-formed requests while normal clients
// use it. See README.md.
import { resolve } from 'node:path';
import { freePorts } from '@moldau/runtime/test-support';
import { allApiCodecs, type ApiCodecs, hashName } from '../fuzz/random-request.ts';
import { probe } from '../fuzz/probe.ts';
import { root } from '../../harness/install-cache.ts';
import { flag, UsageError } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { allAttacks } from './attacks/all-attacks.ts';
import { type BrokerOptions, BrokerUnderAttack, documentedMemoryLimit } from './broker-under-attack.ts';
import { Findings } from './findings.ts';
import { type Attack, AttackHarness } from './harness.ts';
import { apiName } from './request-shape.ts';

/** `--short` uses a fixed seed, so that a new failure points to a code change. */
const SHORT_SEED = 1;
/** The budget of a `--short` run is CPU time, so a busy machine takes longer but covers the same cases. */
const SHORT_CPU_BUDGET_MS = 62_000;

const suite = new Suite('hostile', {
  minutes: flag.number('the duration', 1),
  short: flag.boolean('runs one case per API, and the smallest of each attack, with a fixed seed'),
  seed: flag.seed(process.argv.includes('--short') ? SHORT_SEED : undefined),
  only: flag.texts('runs only this attack or API', 'NAME'),
  heap: flag.integer("the broker's heap, in MB", 512),
  port: flag.integer("the first of the brokers' ports (default: free ports)", undefined),
  'broker-root': flag.text('runs the broker of another checkout', 'DIR'),
});
const { short, minutes, seed, heap: heapMb } = suite.flags;

async function run(): Promise<void> {
  const port = suite.flags.port ?? (await freePorts(8));
  const options: BrokerOptions = { root: resolve(suite.flags['broker-root'] ?? root), port, heapMb };
  const findings = new Findings();
  const idle = await BrokerUnderAttack.start({ ...options, port: port + 1 });
  const broker = await BrokerUnderAttack.start(options);
  try {
    const { attacks, apis } = select(await advertisedApis(port), suite.flags.only);
    const length = short ? 'short form' : `${minutes} minutes`;
    print(`${length}, ${apis.length} APIs`);
    const harness = await AttackHarness.open({
      broker,
      idle,
      findings,
      apis,
      memoryLimit: documentedMemoryLimit(heapMb),
    });
    try {
      // A `--short` run starts with the smallest attacks. The remaining budget then covers one case of every
      // API.
      await runAll(
        short ? attacks.toReversed() : attacks,
        harness,
        short ? SHORT_CPU_BUDGET_MS : minutes * 60_000,
      );
      await harness.checkRestart();
    } finally {
      harness.close();
    }
  } finally {
    await Promise.all([broker.stop(), idle.stop()]);
  }
  for (const line of findings.unconfirmed) print(`once  ${line}`);
  suite.check('other clients keep working', { violations: findings.lines() }, { ms: performance.now() });
}

async function runAll(attacks: readonly Attack[], harness: AttackHarness, ms: number): Promise<void> {
  const usedCpuMs = (): number => harness.broker.totalCpuMs + process.cpuUsage().user / 1000;
  const nowMs = short ? usedCpuMs : () => performance.now();
  const end = nowMs() + ms;
  let weights = attacks.reduce((sum, { weight }) => sum + weight, 0);
  for (const attack of attacks) {
    const { name, weight } = attack;
    const [startedAt, cpuAtStart] = [performance.now(), usedCpuMs()];
    // Divide the remaining budget, so that earlier attacks' savings and overruns carry over.
    const attackDeadline = nowMs() + ((end - nowMs()) * weight) / weights;
    const maxAttempts = short ? (attack.short ?? harness.apis.length) : Infinity;
    harness.beginAttack(
      seed + hashName(name),
      (attempts) => attempts === 0 || (attempts < maxAttempts && nowMs() < attackDeadline),
    );
    weights -= weight;
    const done = await attack.run(harness);
    const seconds = (since: number): string => (since / 1000).toFixed(0);
    const took = `${seconds(performance.now() - startedAt)} s, ${seconds(usedCpuMs() - cpuAtStart)} s of CPU time`;
    print(`${name}: ${done} in ${took}`);
  }
}

async function advertisedApis(port: number): Promise<readonly ApiCodecs[]> {
  const { apis } = await probe('127.0.0.1', port, 10_000);
  const keys = new Set(apis.map(({ apiKey }) => apiKey));
  return [...(await allApiCodecs()).values()].filter(({ request }) => keys.has(request.message.apiKey));
}

/**
 * Selects the attacks and APIs named in `only`. If it names no attack or no API, all of that kind are
 * selected.
 */
function select(
  advertised: readonly ApiCodecs[],
  only: readonly string[],
): { readonly attacks: readonly Attack[]; readonly apis: readonly ApiCodecs[] } {
  const attacks = allAttacks.filter(({ name }) => only.includes(name));
  const apis = advertised.filter((api) => only.includes(apiName(api)));
  if (attacks.length + apis.length < only.length) {
    const names = [...allAttacks.map(({ name }) => name), ...advertised.map(apiName)];
    throw new UsageError(`--only: expected one of ${names.join(', ')}`);
  }
  return {
    attacks: attacks.length > 0 ? attacks : allAttacks,
    apis: apis.length > 0 ? apis : advertised,
  };
}

await suite.run(run);
