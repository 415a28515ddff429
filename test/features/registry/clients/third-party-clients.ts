// Four unmodified registry clients register, evolve, encode and decode all three formats, and read each
// other's records through a `moldau serve` process. Each client also calls all of its REST methods.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import {
  buildGoProgram,
  installNpmPackages,
  installPythonEnvironment,
} from '../../../harness/install-cache.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { formatJob, type Job, type ReadResult, recordsOf, topicOf, TYPES } from './jobs.ts';

const path = (...parts: string[]): string => join(import.meta.dirname, ...parts);

export async function run(): Promise<void> {
  const clients = await installClients();
  const data = mkdtempSync(join(tmpdir(), 'moldau-registry-clients-'));
  const address = `127.0.0.1:${await freePort()}`;
  const flags = ['--schema-registry', address, '--set', 'group.initial.rebalance.delay.ms=0'];
  const broker = new BrokerProcess(data, 0, flags);
  try {
    await broker.start();
    await exchangeRecords(clients, broker.bootstrap, `http://${address}`);
  } finally {
    await broker.kill();
    rmSync(data, { recursive: true, force: true });
  }
}

async function exchangeRecords(clients: readonly Client[], bootstrap: string, url: string): Promise<void> {
  await using kafka = connect({ brokers: [bootstrap] });
  for (const type of TYPES) await kafka.admin.topics.create({ topic: topicOf(type), partitions: 1 });
  const records = clients.flatMap(({ name }, index) => recordsOf(name, index));
  const runAgent = async (index: number, action: Job['action']): Promise<ReadResult> => {
    const { name, command } = clients[index]!;
    const formats = TYPES.map((type) => formatJob(type, name, index, clients.length));
    const input = JSON.stringify({ action, bootstrap, url, formats, count: records.length } satisfies Job);
    return JSON.parse(
      await runCommand(command[0], command.slice(1), { input, awaitsData: true }),
    ) as ReadResult;
  };

  for (const index of clients.keys()) await runAgent(index, 'write');
  // Every client has registered the first schema in its own formatting, which must not add a version.
  for (const type of TYPES) {
    const versions = await (await fetch(`${url}/subjects/${topicOf(type)}-value/versions`)).json();
    assert.deepEqual(versions, [1, 2, 3, 4, 5], `the versions of ${type}`);
  }

  const results = await Promise.all(clients.map((_, index) => runAgent(index, 'read')));
  for (const [index, { name: reader }] of clients.entries()) {
    for (const type of TYPES) {
      for (const { key, value } of records) {
        const actual = results[index]![topicOf(type)]![key];
        // This client omits the message indexes of the Protobuf wire format, whatever the registry is.
        if (type === 'PROTOBUF' && key.startsWith('kafkajs') && reader !== 'kafkajs')
          assert.notDeepEqual(actual, value);
        else
          assert.deepEqual(
            actual,
            value,
            `${reader} read the ${type} record "${key}" as ${JSON.stringify(actual)}`,
          );
      }
    }
  }
}

interface Client {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
}

async function installClients(): Promise<Client[]> {
  const [python, go] = await Promise.all([
    installPythonEnvironment('registry-python', path('python', 'requirements.txt')),
    buildGoProgram('registry-franz-go', path('franz-go')),
    installNpmPackages('registry-node', path('node')),
  ]);
  return [
    { name: 'confluent-js', command: [process.execPath, path('node', 'confluent-agent.ts')] },
    { name: 'kafkajs', command: [process.execPath, path('node', 'kafkajs-agent.ts')] },
    { name: 'python', command: [python, path('python', 'confluent_agent.py')] },
    { name: 'franz-go', command: [go] },
  ];
}
