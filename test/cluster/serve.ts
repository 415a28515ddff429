// `node tools/run.mjs test/cluster/serve.ts [--brokers 3] [--set KEY=VALUE]...`
//
// Runs a cluster for manual testing: three processes with a private PostgreSQL and S3 store. Prints "READY
// host:port,..." as a single broker does, and runs until it is interrupted or stdin closes.
import { parseArgs } from 'node:util';
import { startCluster } from '../harness/broker-under-test.ts';

const { values } = parseArgs({
  options: {
    brokers: { type: 'string', default: '3' },
    set: { type: 'string', multiple: true, default: [] },
  },
});
const count = Number(values.brokers);
const flags = values.set.flatMap((one) => ['--set', one]);
const { brokers, services, directory, end } = await startCluster({ on: 'cluster', count, flags, seed: 0 });
const postgres = `postgres://postgres@127.0.0.1:${services?.primaryPort}/postgres`;
process.stderr.write(
  `PostgreSQL: ${postgres}, S3: http://127.0.0.1:${services?.storePort}, logs: ${directory}\n`,
);
process.stdout.write(`READY ${brokers.bootstrap}\n`);
await new Promise<void>((resolve) => {
  process.stdin.resume().once('end', resolve);
});
await end();
process.exit(0);
