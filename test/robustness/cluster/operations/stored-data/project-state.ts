// The stored state of `moldau apply`: the project file, the record of what it has granted, the generated
// passwords, and a connector config that has come from a placeholder.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { connect } from '@moldau/client';
import { ADMIN, type FixtureBroker } from './fixture-broker.ts';
import { callConnect, runCli, send } from './fixture-requests.ts';

const SECRET = 'the-secret-of-the-project';
const REMOVED_SERVICE = '  mailer: { works: [mails] }\n';
/** The only change that a plan may have. A worker of 51f6fa967 did not need this permission. */
const NEW_GRANT = ['~ update service mailer', '    grant describe-configs topic dlq.mails'];
const PROJECT = `name: store
topics:
  visits: { partitions: 1, configs: { segment.ms: 1d } }
  alerts: { partitions: 1 }
queues:
  mails: { rateLimit: { max: 5, duration: 1m } }
connectors:
  alerts: { connector.class: webhook, topics: alerts, http.url: "http://127.0.0.1:1/\${file:secret}" }
services:
  api: { produces: [visits] }
${REMOVED_SERVICE}`;

export async function writeProject(broker: FixtureBroker): Promise<void> {
  mkdirSync(projectPath(broker));
  writeFileSync(projectPath(broker, 'moldau.yaml'), PROJECT);
  writeFileSync(projectPath(broker, 'secret'), SECRET);
  writeFileSync(projectPath(broker, 'admin.password'), ADMIN.password);
  await runCli(broker.deployment, ...applyCommand(broker));
}

export async function checkProject(broker: FixtureBroker): Promise<void> {
  const config = JSON.stringify(await callConnect(broker, 'GET', '/alerts/config'));
  assert(!config.includes(SECRET), config);
  const { status, stdout, stderr } = await broker.deployment.cli(...applyCommand(broker), '--dry-run');
  if (status !== 0) {
    const changes = stdout.split('\n').filter((line) => /^[-+~ ]/.test(line));
    assert.deepEqual(changes, NEW_GRANT, stdout + stderr);
  }

  const file = projectPath(broker, 'moldau.yaml');
  const envFile = projectPath(broker, '.moldau/services/api.env');
  const readPassword = () => parseEnv(readFileSync(envFile, 'utf8'))['MOLDAU_SASL_PASSWORD']!;
  const password = readPassword();
  rmSync(envFile);
  writeFileSync(file, readFileSync(file, 'utf8').replace(REMOVED_SERVICE, ''));
  await runCli(broker.deployment, ...applyCommand(broker), '--yes');
  // A project revokes only the ACLs in its stored record.
  assert.deepEqual(await broker.kafka.admin.acls.list({ principal: 'User:mailer' }), []);
  assert.equal(readPassword(), password);
  const sasl = { mechanism: 'SCRAM-SHA-256', username: 'api', password } as const;
  await using api = connect({ brokers: [broker.saslAddress], sasl });
  await send(api, 'visits', 'new');
}

function projectPath({ files }: FixtureBroker, name = ''): string {
  return join(files, 'project', name);
}

function applyCommand(broker: FixtureBroker): string[] {
  return [
    'apply',
    `--file=${projectPath(broker, 'moldau.yaml')}`,
    `--brokers=${broker.saslAddress}`,
    '--sasl=SCRAM-SHA-256',
    `--sasl-user=${ADMIN.username}`,
    `--sasl-password-file=${projectPath(broker, 'admin.password')}`,
    `--registry=${broker.httpUrl}/schema-registry`,
    '--registry-auth=kafka',
    '--wait=3m',
  ];
}
