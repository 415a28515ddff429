// `npm run suite -- hostile`: attacks a broker with expensive but well-formed requests while normal clients
// use it. See README.md.
import { resolve } from 'node:path';
import { isExtensionApi } from '@moldau/protocol';
import { freePorts } from '@moldau/runtime/test-support';
import { allApiCodecs, type ApiCodecs, hashName } from '../fuzz/random-request.ts';
import { probe } from '../fuzz/probe.ts';
import { root } from '../../harness/install-cache.ts';
import { flag, UsageError } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { allAttacks } from './attacks/all-attacks.ts';
import {
  type BrokerOptions,
  BROKER_PORTS,
  BrokerUnderAttack,
  documentedMemoryLimit,
} from './broker-under-attack.ts';
import { Findings } from './findings.ts';
import { type Attack, AttackHarness } from './harness.ts';
import { apiName } from './request-shape.ts';

/** `--short` uses a fixed seed, so that a new failure points to a code change. */
const SHORT_SEED = 1;

const suite = new Suite('hostile', {
  minutes: flag.number('the duration', 1),
  short: flag.boolean('runs one case per API, and the smallest of each attack, with a fixed seed'),
  seed: flag.seed(process.argv.includes('--short') ? SHORT_SEED : undefined),
  only: flag.texts('runs only this attack or API', 'NAME'),
  heap: flag.integer("the broker's heap, in MB", 512),
  port: flag.integer("the first of the broker's ports (default: free ports)", undefined),
  'broker-root': flag.text('runs the broker of another checkout', 'DIR'),
});
const { short, minutes, seed, heap: heapMb } = suite.flags;

async function run(): Promise<void> {
  const port = suite.flags.port ?? (await freePorts(BROKER_PORTS));
  const options: BrokerOptions = { root: resolve(suite.flags['broker-root'] ?? root), port, heapMb };
  const findings = new Findings();
  const broker = await BrokerUnderAttack.start(options);
  try {
    const { attacks, apis } = select(await advertisedApis(port), suite.flags.only);
    const length = short ? 'short form' : `${minutes} minutes`;
    print(`${length}, ${apis.length} APIs`);
    const harness = await AttackHarness.open({
      broker,
      findings,
      apis,
      memoryLimit: documentedMemoryLimit(heapMb),
    });
    try {
      await runAll(attacks, harness);
      await harness.checkRestart();
    } finally {
      harness.close();
    }
  } finally {
    await broker.stop();
  }
  for (const line of findings.unconfirmed) print(`once  ${line}`);
  suite.check('other clients keep working', { violations: findings.lines() }, { ms: performance.now() });
}

async function runAll(attacks: readonly Attack[], harness: AttackHarness): Promise<void> {
  const end = performance.now() + minutes * 60_000;
  let weights = attacks.reduce((sum, { weight }) => sum + weight, 0);
  for (const attack of attacks) {
    const { name, weight } = attack;
    const startedAt = performance.now();
    // Divide the remaining time, so that earlier attacks' savings and overruns carry over.
    const deadline = startedAt + ((end - startedAt) * weight) / weights;
    weights -= weight;
    harness.beginAttack(seed + hashName(name), (attempts) =>
      short
        ? attempts < (attack.short ?? harness.apis.length)
        : attempts === 0 || performance.now() < deadline,
    );
    const done = await attack.run(harness);
    print(
      `${name}: ${done} in ${((performance.now() - startedAt) / 1000).toFixed(0)} s; longest turn ` +
        `${harness.longestTurnMs.toFixed(0)} ms, longest wait ${harness.longestWaitMs.toFixed(0)} ms`,
    );
  }
}

async function advertisedApis(port: number): Promise<readonly ApiCodecs[]> {
  const { apis } = await probe('127.0.0.1', port, DEFAULT_TIMEOUT_MS);
  const keys = new Set(apis.map(({ apiKey }) => apiKey));
  // The broker advertises its extensions only to Moldau's client, but any client can send them.
  return [...(await allApiCodecs())]
    .filter(([key]) => keys.has(key) || isExtensionApi(key))
    .map(([, api]) => api);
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
