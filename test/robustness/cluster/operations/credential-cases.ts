// Rotation of the credentials for PostgreSQL and object storage, as in docs/operations/cluster.md.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { Services } from '../../../harness/services.ts';
import { type Deployment, numberedValues, type OperationsCase, until } from './deployment.ts';

export const CREDENTIAL_CASES: readonly OperationsCase[] = [
  { name: 'rotate-postgres-password', dedicatedPostgres: true, run: rotatePostgresPassword },
  { name: 'rotate-s3-key', run: rotateS3Key },
];

/** The broker can reconnect at every step. It also survives if the steps are done in the wrong order. */
async function rotatePostgresPassword(deployment: Deployment): Promise<void> {
  const rules = await deployment.sql('show hba_file');
  writeFileSync(rules, `host all moldau,moldau2 127.0.0.1/32 scram-sha-256\n${readFileSync(rules, 'utf8')}`);
  await deployment.sql('select pg_reload_conf()');
  await deployment.sql(`create role moldau login password 'old'`);
  await deployment.sql(`alter database ${deployment.database} owner to moldau`);
  const file = join(deployment.directory, 'pgpass');
  const storePassword = (password: string): void =>
    writeFileSync(file, `*:*:*:moldau:${password}\n`, { mode: 0o600 });
  const disconnect = () =>
    deployment.sql(`select pg_terminate_backend(pid) from pg_stat_activity where usename = 'moldau'`);
  storePassword('old');
  const url = deployment.url.replace('postgres@', 'moldau@');
  const broker = await deployment.startBroker('a', { url, env: { PGPASSFILE: file } });
  await deployment.createTopic(broker, 't');

  storePassword('new');
  await disconnect();
  await deployment.produce(broker, 't', ['a']);
  await deployment.sql(`alter role moldau password 'new'`);
  await disconnect();
  await deployment.produce(broker, 't', ['b']);
  assert.doesNotMatch(await deployment.log('a'), /password authentication failed/);

  await deployment.sql(`alter role moldau password 'newest'`);
  await disconnect();
  const pending = deployment.produce(broker, 't', ['c']);
  pending.catch(() => {});
  await until('the broker reports the password', async () =>
    /password authentication failed/.test(await deployment.log('a')),
  );
  await until(
    'the lease expires',
    async () => (await deployment.sql('select count(*) from sessions where lease_end > now()')) === '0',
  );
  storePassword('newest');
  await pending;

  // A password in the URL is replaced through a second role.
  await deployment.sql(
    `create role moldau2 login password 'x' in role moldau; alter role moldau2 set role moldau`,
  );
  await broker.stop();
  await deployment.sql('alter role moldau password null');
  const restarted = await deployment.startBroker('a', { url: url.replace('moldau@', 'moldau2:x@') });
  await deployment.produce(restarted, 't', ['d']);
  assert.deepEqual(await deployment.consume(restarted, 't'), ['a', 'b', 'c', 'd']);
}

async function rotateS3Key(deployment: Deployment): Promise<void> {
  await using services = await Services.start({ standby: false });
  const file = join(deployment.directory, 'credentials');
  const storeKey = (id: string, secret: string): void =>
    writeFileSync(file, `[default]\naws_access_key_id = ${id}\naws_secret_access_key = ${secret}\n`);
  const { AWS_ACCESS_KEY_ID: oldId, AWS_SECRET_ACCESS_KEY: oldSecret } = services.credentials;
  storeKey(oldId!, oldSecret!);
  const endpoint = `http://127.0.0.1:${services.storePort}`;
  const env = { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '', AWS_SHARED_CREDENTIALS_FILE: file };
  const http = `127.0.0.1:${await freePort()}`;
  const broker = await deployment.startBroker('a', { endpoint, env, flags: ['--http', http] });
  await deployment.createTopic(broker, 't');
  const values = numberedValues(0, 2, 500_000);
  await deployment.produce(broker, 't', values.slice(0, 1));

  storeKey('second', 'secondsecret');
  services.replaceStoreKey('second', 'secondsecret');
  await until('the old key is revoked', async () => {
    const { stderr } = await deployment.cli(
      'cluster',
      'verify',
      ...deployment.clusterFlags(deployment.url, endpoint),
    );
    return /403/.test(stderr);
  });
  await using kafka = connect({ brokers: [broker.bootstrap] });
  await kafka.producer().send('t', { value: values[1]! });
  const metrics = await (await fetch(`http://${http}/metrics`)).text();
  assert.match(metrics, /^moldau_health_problem\{check="object_storage"\} 0$/m);
  assert.match(metrics, /^moldau_objectstore_errors_total\{/m);
  assert.doesNotMatch(metrics, /^moldau_objectstore_errors_total\{.*\} [1-9]/m);
  await broker.stop();
  await broker.start();
  assert.deepEqual(await deployment.consume(broker, 't'), values);
  await broker.stop();
}
