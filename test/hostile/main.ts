// `npm run suite -- hostile`: attacks a broker with expensive but well-formed requests while normal clients
// use it. See README.md.
import { dirname, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { freePorts } from '@moldau/runtime/test-support';
import { allApiCodecs, type ApiCodecs } from '../fuzz/random-request.ts';
import { probe } from '../fuzz/raw-connection.ts';
import { allAttacks } from './attacks/all-attacks.ts';
import { type BrokerOptions, BrokerUnderAttack, documentedMemoryLimit } from './broker-under-attack.ts';
import { Findings } from './findings.ts';
import { type Attack, AttackHarness } from './harness.ts';
import { apiName } from './request-shape.ts';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '1' },
    short: { type: 'boolean', default: false },
    seed: { type: 'string' },
    only: { type: 'string', multiple: true },
    heap: { type: 'string', default: '512' },
    port: { type: 'string' },
    'broker-root': { type: 'string', default: dirname(dirname(import.meta.dirname)) },
  },
});

/** `--short` uses a fixed seed, so that a new failure points to a code change. */
const SHORT_SEED = 1;
/** The budget of a `--short` run is CPU time, so a busy machine takes longer but covers the same cases. */
const SHORT_CPU_BUDGET_MS = 62_000;

async function main(): Promise<number> {
  const { short } = values;
  const [minutes, heapMb] = [Number(values.minutes), Number(values.heap)];
  const seed = Number(values.seed ?? (short ? SHORT_SEED : Date.now() % 1_000_000_000));
  if (!(minutes > 0) || !Number.isSafeInteger(seed) || !(heapMb > 0)) {
    throw new Error('--minutes, --seed and --heap must be numbers');
  }
  const port = values.port === undefined ? await freePorts(8) : Number(values.port);
  const options: BrokerOptions = { root: resolve(values['broker-root']), port, heapMb };
  const findings = new Findings();
  const idle = await BrokerUnderAttack.start({ ...options, port: port + 1 });
  const broker = await BrokerUnderAttack.start(options);
  try {
    const { attacks, apis } = select(await advertisedApis(port), values.only ?? []);
    const length = short ? 'short form' : `${minutes} minutes`;
    process.stdout.write(`hostile: seed ${seed}, ${length}, ${apis.length} APIs\n`);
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
        seed,
        short ? SHORT_CPU_BUDGET_MS : minutes * 60_000,
      );
      await harness.checkRestart();
    } finally {
      harness.close();
    }
  } finally {
    await Promise.all([broker.stop(), idle.stop()]);
  }
  process.stdout.write('\n');
  for (const line of findings.unconfirmed) process.stdout.write(`once  ${line}\n`);
  for (const line of findings.lines()) process.stdout.write(`FOUND ${line}\n`);
  process.stdout.write(`hostile: replay with ${short ? '--short ' : ''}--seed ${seed}\n`);
  process.stdout.write(`${findings.size === 0 ? 1 : 0} passed, ${findings.size} failed\n`);
  return findings.size === 0 ? 0 : 1;
}

async function runAll(
  attacks: readonly Attack[],
  harness: AttackHarness,
  seed: number,
  ms: number,
): Promise<void> {
  const usedCpuMs = (): number => harness.broker.totalCpuMs + process.cpuUsage().user / 1000;
  const nowMs = values.short ? usedCpuMs : () => performance.now();
  const end = nowMs() + ms;
  let weights = attacks.reduce((sum, { weight }) => sum + weight, 0);
  for (const attack of attacks) {
    const { name, weight, short } = attack;
    const [startedAt, cpuAtStart] = [performance.now(), usedCpuMs()];
    // Divide the remaining budget, so that earlier attacks' savings and overruns carry over.
    const attackDeadline = nowMs() + ((end - nowMs()) * weight) / weights;
    const maxAttempts = values.short ? (short ?? harness.apis.length) : Infinity;
    harness.beginAttack(
      seed + hash(name),
      (attempts) => attempts === 0 || (attempts < maxAttempts && nowMs() < attackDeadline),
    );
    weights -= weight;
    const done = await attack.run(harness);
    const seconds = (since: number): string => (since / 1000).toFixed(0);
    const took = `${seconds(performance.now() - startedAt)} s, ${seconds(usedCpuMs() - cpuAtStart)} s of CPU time`;
    process.stdout.write(`${name}: ${done} in ${took}\n`);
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
    throw new Error(`--only: expected one of ${names.join(', ')}`);
  }
  return {
    attacks: attacks.length > 0 ? attacks : allAttacks,
    apis: apis.length > 0 ? apis : advertised,
  };
}

/** FNV-1a. */
function hash(name: string): number {
  let value = 0x811c9dc5;
  for (const character of name) value = Math.imul(value ^ (character.codePointAt(0) ?? 0), 0x01000193);
  return value >>> 1;
}

process.exitCode = await main();
