// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { after, before, beforeEach, describe, it } from 'node:test';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { testDatabase } from '../../test-support/test-database.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { IdentityTables } from '../metadata/postgres/cluster-identity.ts';
import { KeyEncoder } from '../metadata/postgres/key-encoder.ts';
import {
  type CertificateWithKey,
  createCa,
  issueCertificate,
} from '../security/tls/certificate-authority.ts';
import type { Certificates } from '../security/tls/certificate-store.ts';
import type { Database } from '../storage/postgres/database.ts';
import { migrate } from '../storage/postgres/migrate.ts';
import { openPostgres } from '../storage/postgres/postgres-database.ts';
import { IdentityGuard, MAX_MISMATCHED_POLLS, openAdmittedCipher } from './identity-guard.ts';

const real = await testDatabase('identity');
after(() => real.drop());

const random = new NodeRandom();
const VALIDITY = { nowMs: Date.now(), days: 1 };
const [first, second] = [createCa({ name: 'first', ...VALIDITY }), createCa({ name: 'second', ...VALIDITY })];

/** What a listener has loaded that trusts `trusted` and has a certificate of the first of them. */
function load(...trusted: readonly CertificateWithKey[]): Certificates {
  const own = new X509Certificate(issueCertificate(trusted[0]!, { name: 'broker', ...VALIDITY }).certificate);
  return {
    own,
    trusted: trusted.map(({ certificate }) => new X509Certificate(certificate)),
  } as unknown as Certificates;
}

/** Runs the guard's polls on demand. */
class PollClock extends SimulatedClock {
  #next = (): void => {};
  #onScheduled = (): void => {};

  override setTimer(_: number, callback: () => void) {
    this.#next = callback;
    this.#onScheduled();
    return { cancel: () => this.#onScheduled() };
  }

  poll(): Promise<void> {
    return new Promise((resolve) => {
      this.#onScheduled = resolve;
      this.#next();
    });
  }
}

describe('IdentityGuard', { skip: real.missing }, () => {
  let database: Database;
  let tables: IdentityTables;
  before(async () => {
    database = await openPostgres({ url: real.url, clock: new NodeClock() });
    await migrate(database);
    tables = new IdentityTables(database);
  });
  after(() => database.close());
  beforeEach(async () => {
    await database.query({
      name: '',
      text: `delete from rejected_brokers; update identity set value = '{}'`,
    });
    await (await start('a', load(first))).guard.record();
  });

  async function start(
    dir: string,
    loaded: Certificates | undefined,
    { key = 'key', secret = '', readOnly = false, configs = [] as string[] } = {},
  ) {
    const stores = ['ssl.keystore.location=/security/broker.pem', 'ssl.truststore.location=/security/ca.pem'];
    const { config } = parseBrokerConfig('', [
      `delegation.token.secret.key=${key}`,
      ...(loaded === undefined ? [] : ['listeners=SSL://:0', ...stores]),
      ...configs,
    ]);
    const encoder = new KeyEncoder(secret, random);
    const { derivedSecret } = await openAdmittedCipher({ database, encoder, random, readOnly }, dir);
    const state = { loaded, fatal: [] as Error[], clock: new PollClock() };
    const guard = await IdentityGuard.start(
      {
        tables,
        encoder,
        clock: state.clock,
        dir,
        readOnly,
        session: () => dir,
        onFatal: (error) => state.fatal.push(error),
      },
      { securityDirectory: loaded && '/security', config: () => config, certificates: () => state.loaded },
    );
    return Object.assign(state, { guard, derivedSecret });
  }

  it('rejects a broker with another CA or token key, or without --secure', async () => {
    await assert.rejects(start('b', load(second, first)), /is not from the cluster's CA "first"/);
    await assert.rejects(start('b', undefined), /runs without --secure/);
    await assert.rejects(start('b', load(first), { key: 'other' }), /token key of this broker differs/);
    await assert.rejects(start('b', load(first), { key: '' }), /token key of this broker is not set/);
  });

  it('admits a read-only broker that has no secrets', async () => {
    assert.deepEqual((await start('b', undefined, { key: '', readOnly: true })).guard.problems, []);
  });

  it('admits only one of two brokers that bring different CAs to a new cluster', async () => {
    await tables.update(() => ({}));
    const brokers = [await start('a', load(first)), await start('b', load(second))];
    const results = await Promise.allSettled(brokers.map(({ guard }) => guard.record()));
    assert.deepEqual(results.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
  });

  it('encrypts the secrets key once a broker with the secret has started, and then requires it', async () => {
    const old = await start('a', load(first));
    const secured = await start('b', load(first), { secret: 's' });
    await start('c', load(first));
    await secured.guard.record();
    assert.equal((await start('c', load(first), { secret: 's' })).derivedSecret, old.derivedSecret);
    await old.clock.poll();
    assert.match(old.guard.problems[0]!.message, /could not start again.*password\.encoder\.secret/);
    assert.deepEqual(old.fatal, []);
    await assert.rejects(old.guard.record(), /without password\.encoder\.secret/);
    await assert.rejects(start('c', load(first), { secret: 'other' }), /differs from the cluster's/);
    assert.equal((await tables.listRejected()).length, 2);
    assert.equal((await start('d', undefined, { key: '', readOnly: true })).derivedSecret, undefined);
  });

  it('records nothing of the second of two brokers that secure a cluster differently', async () => {
    await tables.update(({ secretsKey }) => ({ secretsKey }));
    const winner = await start('a', undefined, { key: '', secret: 'a' });
    const loser = await start('b', load(second), { secret: 'b' });
    await winner.guard.record();
    const recorded = await tables.read();
    await assert.rejects(loser.guard.record(), /differs from the cluster's/);
    assert.deepEqual(await tables.read(), recorded);
  });

  it('warns if clients authenticate and the secrets key is not encrypted', async () => {
    const configs = ['ssl.client.auth=required'];
    const { guard } = await start('a', load(first), { configs });
    assert.match(guard.problems[0]!.message, /Set password\.encoder\.secret/);
    for (const options of [{}, { configs, secret: 's' }, { configs, readOnly: true }])
      assert.deepEqual((await start('a', load(first), options)).guard.problems, []);
  });

  it('reports a rejected broker until it starts, or for ten minutes', async () => {
    const countProblems = async (): Promise<number> => (await start('a', load(first))).guard.problems.length;
    await assert.rejects(start('b', load(second)));
    assert.equal(await countProblems(), 1);
    await start('b', load(first));
    assert.equal(await countProblems(), 0);
    await assert.rejects(start('b', load(second)));
    await database.query({ name: '', text: `update rejected_brokers set at = at - interval '11 minutes'` });
    assert.equal(await countProblems(), 0);
  });

  it('requires trust in both CAs while brokers may serve either', async () => {
    await tables.update((identity) => ({
      ...identity,
      ca: second.certificate,
      previousCa: first.certificate,
    }));
    await start('a', load(first, second));
    await start('b', load(second, first));
    await assert.rejects(start('c', load(first)), /does not trust the cluster's CA "second"/);
  });

  it('stops a running broker that keeps another CA, but not one that is corrected in time', async () => {
    const broker = await start('b', load(first));
    for (const corrected of [true, false]) {
      broker.loaded = load(second);
      for (let polls = 1; polls < MAX_MISMATCHED_POLLS; polls++) await broker.clock.poll();
      assert.deepEqual([broker.guard.problems[0]?.severity, broker.fatal], ['critical', []]);
      if (corrected) broker.loaded = load(first);
      await broker.clock.poll();
      assert.equal(broker.fatal.length, corrected ? 0 : 1);
    }
    assert.equal((await tables.listRejected()).length, 1);
  });
});
