// `node tools/run.mjs test/robustness/cluster/serve.ts [--brokers 3] [--set KEY=VALUE]...`
//
// Runs a cluster for manual testing: three processes with a private PostgreSQL and S3 store. Prints "READY
// host:port,..." as a single broker does, and runs until it is interrupted or stdin closes.
import { startCluster } from '../../harness/broker-under-test.ts';
import { flag, parseFlags } from '../../harness/flags.ts';

const FLAGS = { brokers: flag.integer('the number of brokers', 3), set: flag.texts('a config', 'KEY=VALUE') };
const { brokers: count, set } = parseFlags(FLAGS, process.argv.slice(2));
const flags = set.flatMap((one) => ['--set', one]);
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
