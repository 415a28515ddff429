// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { Client } from 'pg';
import { parseSourceConfigs } from '../../../test-support/simulated-source.ts';
import { CaptureConfig, qualify } from '../capture-config.ts';
import { Server } from './connection.ts';
import { extendWithOutbox, inspectWithOutbox } from './own-outbox.ts';

const testDb = await testDatabase('outbox');
const [OWNER, APP] = [`outbox_owner_${process.pid}`, `outbox_app_${process.pid}`];
const SEND = "select _moldau_outbox.send('a')";
after(() => testDb.drop());

describe('the default outbox', { skip: testDb.missing }, () => {
  const admin = new Client(testDb.url);
  const runAs = (role: string, text: string) => admin.query(`set local role ${role}; ${text}`);

  /** Does what a source with this user does at its start. */
  async function prepare(user: string) {
    const url = testDb.url.replace('postgres@', `${user}@`);
    const raw = { 'connection.url': url, 'outbox.topics': 'orders', 'table.exclude.list': '.*' };
    const config = new CaptureConfig(await parseSourceConfigs(raw));
    using server = new Server(config, undefined);
    const connection = await server.connect();
    const inspected = await inspectWithOutbox(connection, config);
    const { problems, captured } =
      inspected.problems.length > 0 ? inspected : await extendWithOutbox(connection, config, inspected);
    return { problems, captured: captured.map(qualify) };
  }

  before(async () => {
    await admin.connect();
    await admin.query(`create role ${OWNER} login; create role ${APP} login;
      alter database ${new URL(testDb.url).pathname.slice(1)} owner to ${OWNER}`);
  });
  beforeEach(() =>
    admin.query(
      'drop schema if exists _moldau_outbox cascade; drop publication if exists moldau_shop, theirs',
    ),
  );
  after(async () => {
    await admin.query(`reassign owned by ${OWNER} to postgres; drop owned by ${OWNER}; drop owned by ${APP};
      drop role ${OWNER}, ${APP}`);
    await admin.end();
  });

  test('only a role with the grant can write, whatever the default privileges are', async () => {
    await admin.query(`alter default privileges for role ${OWNER} grant all on tables to ${APP}, public;
      alter default privileges for role ${OWNER} grant all on functions to ${APP}`);
    assert.deepEqual(await prepare(OWNER), { problems: [], captured: ['_moldau_outbox.messages'] });
    for (const text of [SEND, "insert into _moldau_outbox.messages (message) values ('a')"])
      await assert.rejects(runAs(APP, text), { code: '42501' });
    await runAs(OWNER, `grant execute on function _moldau_outbox.send to ${APP}`);
    await prepare(OWNER);
    await runAs(APP, SEND);
    assert.deepEqual((await admin.query('select from _moldau_outbox.messages')).rows, []);
  });

  test('a source that may not create it has the statements for the owner', async () => {
    const [problem] = (await prepare(APP)).problems;
    await admin.query(`set role ${OWNER}; ${problem!.split(', run: ')[1]} reset role`);
    assert.deepEqual(await prepare(APP), { problems: [], captured: ['_moldau_outbox.messages'] });
  });

  test("is not created while another's publication would include it", async () => {
    await admin.query('create publication theirs for all tables');
    assert.match((await prepare(OWNER)).problems.join(), /publication theirs would send/);
  });

  test('is not read if an untrusted role has created it', async () => {
    await admin.query(`create schema _moldau_outbox authorization ${APP}`);
    assert.match((await prepare('postgres')).problems.join(), /DROP SCHEMA _moldau_outbox/);
    await runAs(APP, 'create table _moldau_outbox.messages (id int primary key, message text)');
    await assert.rejects(prepare('postgres'), /belongs to the role outbox_app/);
  });
});
