// `npm run suite -- operations`: routine operations and operator mistakes against a real PostgreSQL and a
// real object store. See README.md.
import { forEachConcurrent } from '@moldau/primitives';
import { Services } from '../../../harness/services.ts';
import { flag } from '../../../harness/flags.ts';
import { print, Suite } from '../../../harness/suite.ts';
import { ACCESS_CASES } from './access-cases.ts';
import { CAPACITY_CASES } from './capacity-cases.ts';
import { CLOCK_CASES } from './clock-cases.ts';
import { COLLECTOR_CASES } from './collector-cases.ts';
import { Deployment, type OperationsCase } from './deployment.ts';
import { CREDENTIAL_CASES } from './credential-cases.ts';
import { HEALTH_CASES } from './health-cases.ts';
import { IDENTITY_CASES } from './identity-cases.ts';
import { OWNERSHIP_CASES } from './ownership-cases.ts';
import { POSTGRES_CASES } from './postgres-cases.ts';
import { PROCESS_CASES } from './process-cases.ts';
import { PROMOTION_CASES } from './promotion-cases.ts';
import { READ_CASES } from './read-cases.ts';
import { RELEASE_UPGRADE_CASES } from './release-upgrade-cases.ts';
import { REPLICA_CASES } from './replica-cases.ts';
import { SECURITY_CASES } from './security-cases.ts';
import { STORED_DATA_CASES } from './stored-data/stored-data-cases.ts';
import { UPGRADE_CASES } from './upgrade-cases.ts';

const CASES: readonly OperationsCase[] = [
  ...RELEASE_UPGRADE_CASES,
  ...STORED_DATA_CASES,
  ...COLLECTOR_CASES,
  ...READ_CASES,
  ...POSTGRES_CASES,
  ...CAPACITY_CASES,
  ...CLOCK_CASES,
  ...REPLICA_CASES,
  ...SECURITY_CASES,
  ...ACCESS_CASES,
  ...UPGRADE_CASES,
  ...OWNERSHIP_CASES,
  ...PROMOTION_CASES,
  ...HEALTH_CASES,
  ...IDENTITY_CASES,
  ...CREDENTIAL_CASES,
  ...PROCESS_CASES,
];

const suite = new Suite('operations', {
  only: flag.choices(
    'runs only these cases',
    CASES.map(({ name }) => name),
  ),
  except: flag.choices(
    'omits these cases',
    CASES.map(({ name }) => name),
    [],
  ),
  concurrency: flag.integer('cases that run concurrently', 3),
});
const { flags } = suite;
const selected = CASES.filter(({ name }) => flags.only.includes(name) && !flags.except.includes(name));

await suite.run(async () => {
  const services = suite.cleanup.use(await Services.start({ standby: false }));
  await forEachConcurrent(selected, flags.concurrency, async (testCase) => {
    const deployment = await Deployment.create(services, testCase);
    const passed = await suite.test(testCase.name, () => testCase.run(deployment), { only: testCase.name });
    if (!passed) print(`    logs: ${deployment.directory}`);
    await deployment.stop(!passed);
  });
});
