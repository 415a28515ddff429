// `npm run suite -- operations`: routine operations and operator mistakes against a real PostgreSQL and a
// real object store. See README.md.
import { inspect, parseArgs } from 'node:util';
import { isSkippable } from '../../harness/missing-tool.ts';
import { Services } from '../../harness/services.ts';
import { ACCESS_CASES } from './access-cases.ts';
import { CLOCK_CASES } from './clock-cases.ts';
import { Deployment, type OperationsCase } from './deployment.ts';
import { CREDENTIAL_CASES } from './credential-cases.ts';
import { HEALTH_CASES } from './health-cases.ts';
import { IDENTITY_CASES } from './identity-cases.ts';
import { OWNERSHIP_CASES } from './ownership-cases.ts';
import { POSTGRES_CASES } from './postgres-cases.ts';
import { PROCESS_CASES } from './process-cases.ts';
import { READ_CASES } from './read-cases.ts';
import { RELEASE_UPGRADE_CASES } from './release-upgrade-cases.ts';
import { REPLICA_CASES } from './replica-cases.ts';
import { SECURITY_CASES } from './security-cases.ts';
import { UPGRADE_CASES } from './upgrade-cases.ts';

const CASES: readonly OperationsCase[] = [
  ...RELEASE_UPGRADE_CASES,
  ...READ_CASES,
  ...POSTGRES_CASES,
  ...CLOCK_CASES,
  ...REPLICA_CASES,
  ...SECURITY_CASES,
  ...ACCESS_CASES,
  ...UPGRADE_CASES,
  ...OWNERSHIP_CASES,
  ...HEALTH_CASES,
  ...IDENTITY_CASES,
  ...CREDENTIAL_CASES,
  ...PROCESS_CASES,
];

const { values: options } = parseArgs({
  options: {
    short: { type: 'boolean', default: false },
    only: { type: 'string', multiple: true },
    // Cases spend most of their time waiting for leases and timers.
    concurrency: { type: 'string', default: '3' },
  },
});

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function selectCases(): OperationsCase[] {
  const names = CASES.map(({ name }) => name);
  const unknown = options.only?.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`Unknown case "${unknown}". Cases: ${names.join(', ')}`);
  return CASES.filter(({ name, short }) => options.only?.includes(name) ?? (short || !options.short));
}

/** Returns whether the case passed. */
async function runCase(services: Services, testCase: OperationsCase): Promise<boolean> {
  const startedAt = performance.now();
  const elapsed = (): string => `${((performance.now() - startedAt) / 1000).toFixed(0).padStart(4)} s`;
  const deployment = await Deployment.create(services, testCase);
  try {
    await testCase.run(deployment);
  } catch (error) {
    const details = inspect(error, { maxStringLength: 200, maxArrayLength: 5 }).slice(0, 6000);
    print(`FAILED ${elapsed()}  ${testCase.name} (logs in ${deployment.directory})\n${details}`);
    await deployment.stop(true);
    return false;
  }
  print(`ok     ${elapsed()}  ${testCase.name}`);
  await deployment.stop(false);
  return true;
}

async function main(): Promise<number> {
  const queue = selectCases();
  const total = queue.length;
  const services = await Services.start({ standby: false });
  let passed = 0;
  const worker = async (): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift())
      if (await runCase(services, next)) passed += 1;
  };
  try {
    await Promise.all(Array.from({ length: Number(options.concurrency) }, worker));
  } finally {
    await services.stop();
  }
  print(`${passed} passed, ${total - passed} failed`);
  return passed === total ? 0 : 1;
}

try {
  process.exit(await main());
} catch (error) {
  if (!isSkippable(error)) throw error;
  print(`skipped: ${(error as Error).message}`);
}
