// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { migrate } from '../../storage/postgres/migrate.ts';
import { openPostgres } from '../../storage/postgres/postgres-database.ts';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { testDatabase } from '../../../test-support/test-database.ts';
import { IdentityTables } from './cluster-identity.ts';
import { configCipher, openConfigCipher, type ConfigCipher } from './config-cipher.ts';
import { KeyEncoder } from './key-encoder.ts';
import { openPostgresMetadataStore } from './postgres-metadata-store.ts';

const PASSWORD = 'listener.name.clients.ssl.keystore.password';
const [clock, random] = [new NodeClock(), new NodeRandom()];
const real = await testDatabase('cipher');
after(() => real.drop());

it('encrypts passwords and unknown configs, and binds each value to its name', () => {
  const { encrypt, decrypt } = configCipher(random.bytes(32), random);
  assert.equal(encrypt('log.retention.ms', '5'), '5');
  for (const name of [PASSWORD, 'plugin.secret']) {
    const stored = encrypt(name, 'plänted');
    assert.notEqual(stored, encrypt(name, 'plänted'));
    assert.deepEqual([decrypt(name, stored), decrypt('ssl.provider', stored)], ['plänted', stored]);
  }
});

describe('password configs in PostgreSQL', { skip: real.missing }, () => {
  it('are encrypted in changes and snapshots', async (t) => {
    const database = await openPostgres({ url: real.url, clock });
    t.after(() => database.close());
    await migrate(database);
    const logged: string[] = [];
    /** Opens the store, optionally sets the password, and returns the password that the image holds. */
    const session = async (cipher: ConfigCipher, snapshotAfterBytes: number, value?: string) => {
      const options = {
        database,
        clock,
        random,
        logger: recordingLogger(logged),
        cipher,
        snapshotAfterBytes,
      };
      const store = await openPostgresMetadataStore({ ...options, onFatal: (error) => assert.fail(error) });
      if (value !== undefined) {
        const change = {
          kind: 'configs-changed',
          resource: 'broker',
          name: '1',
          configs: { [PASSWORD]: value },
        } as const;
        await store.propose(() => ({ changes: [change], response: 0 }));
      }
      await store.close();
      return store.image.brokerConfigs.get('1')?.get(PASSWORD);
    };
    const plainRows = async (): Promise<number> => {
      const text = `select 1 from changes where changes like '%planted%' union all select 1 from metadata_snapshot where image like '%planted%'`;
      return (await database.query({ name: '', text })).length;
    };
    // Values this long trigger a snapshot when the threshold is 0.
    const [first, second] = ['planted'.repeat(200), 'planted'.repeat(600)];
    const cipher = await openConfigCipher({ database, encoder: new KeyEncoder('secret', random), random });
    for (const [snapshotAfterBytes, value] of [
      [0, first],
      [0, second],
      [1e9, 'planted'],
    ] as const) {
      await session(cipher, snapshotAfterBytes, value);
      assert.deepEqual([await plainRows(), await session(cipher, 1e9)], [0, value]);
    }
    assert.deepEqual(logged, []);
    assert.match((await session(configCipher(random.bytes(32), random), 1e9)) ?? '', /^moldau-encrypted/);
    assert.match(logged.join(), /config\.decryption_failed/);
  });

  it('have one key, which only the secret of the first broker decrypts', async (t) => {
    const database = await openPostgres({ url: real.url, clock });
    t.after(() => database.close());
    await migrate(database);
    const tables = new IdentityTables(database);
    const open = async (secret: string | undefined, readOnly = false) =>
      (await openConfigCipher({ database, encoder: new KeyEncoder(secret, random), random, readOnly }))
        .derivedSecret;

    await tables.update(() => ({}));
    assert.deepEqual([await open('a', true), await tables.read()], [undefined, {}]);
    const keys = await Promise.all([open('a'), open('a'), open('a')]);
    assert.equal(new Set([...keys, await open('a', true)]).size, 1);
    await assert.rejects(open(undefined), /runs without --secure and without password\.encoder\.secret/);
    await assert.rejects(open(''), /runs without --secure/);
    for (const readOnly of [false, true])
      await assert.rejects(open('b', readOnly), /differs from the cluster's/);
    assert.equal(await open(undefined, true), undefined);

    await tables.update(() => ({}));
    const unencrypted = await open(undefined);
    assert.notEqual(unencrypted, keys[0]);
    assert.deepEqual([await open('a'), await open(undefined)], [unencrypted, unencrypted]);
  });
});
