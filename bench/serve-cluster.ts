// `node tools/run.mjs bench/serve-cluster.ts --port P --dir D`
//
// Runs three Moldau processes on ports P to P + 2, with a private PostgreSQL (including a synchronous
// standby) and S3 store, until SIGTERM.
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { BUCKET, Services } from '../test/harness/services.ts';
import { STORAGE_FILE, type ClusterStorage } from './systems/moldau.ts';
import { serveCommand } from '../test/harness/serve-command.ts';

const BROKERS = 3;

const { values } = parseArgs({
  options: { port: { type: 'string' }, dir: { type: 'string' }, checkout: { type: 'string' } },
});
/** The checkout that provides the brokers. */
const root = values.checkout ?? resolve(import.meta.dirname, '..');
const services = await Services.start();
await services.warmUpPostgres();
const postgres = `postgres://postgres@127.0.0.1:${services.primaryPort}/postgres`;
// `bench/systems/moldau.ts` reads this file to measure storage usage.
const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION } = services.credentials;
const storage: ClusterStorage = {
  postgres,
  bucket: `s3://${BUCKET}`,
  endpoint: `http://127.0.0.1:${services.storePort}`,
  region: AWS_REGION,
  credentials: { accessKeyId: AWS_ACCESS_KEY_ID!, secretAccessKey: AWS_SECRET_ACCESS_KEY! },
};
writeFileSync(join(values.dir!, STORAGE_FILE), JSON.stringify(storage));
const processes: ProgramProcess[] = [];
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => void stop());
// The benchmark waits for the first port, so start that broker last.
for (let index = BROKERS - 1; index >= 0; index--) await startBroker(index);

/** Resolves when the broker prints READY. */
async function startBroker(index: number): Promise<void> {
  const { storePort, credentials } = services;
  const flags = [
    ['--cluster', postgres],
    ['--bucket', `s3://${BUCKET}`],
    ['--s3-endpoint', `http://127.0.0.1:${storePort}`],
    ['--listen', `127.0.0.1:${Number(values.port) + index}`],
    ['--data', join(values.dir!, `broker-${index}`)],
    ['--set', `default.replication.factor=${BROKERS}`],
  ];
  const broker = new ProgramProcess({
    name: `broker ${index}`,
    command: [...serveCommand(root), ...flags.flat()],
    cwd: root,
    env: { ...process.env, ...credentials },
    readyPattern: READY_LINE,
    onOutput: (text) => process.stderr.write(text),
  });
  processes.push(broker);
  await broker.ready();
}

async function stop(): Promise<void> {
  for (const each of processes) each.signal('SIGKILL');
  await services.stop();
  process.exit(0);
}
