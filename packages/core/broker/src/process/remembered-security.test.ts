import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AUTHORIZER_CONFIG } from '../../test-support/authorized-cluster.ts';
import { BackupFixture, HOUR_MS, POINT_MS } from '../../test-support/backup/backup-fixture.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { silentLogger } from '../instrumentation/logger.ts';
import { applyChanges, emptyImage } from '../metadata-image/apply-change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { decodeSnapshot, encodeSnapshot } from '../metadata-image/snapshot.ts';
import { MetadataError, type MetadataStore } from '../metadata/metadata-store.ts';
import { RememberedSecurity, type SecurityOptions } from './remembered-security.ts';

const ACLS = 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer';
const SASL = 'listeners=SASL_PLAINTEXT://:9092';
const SASL_TLS = 'listeners=SASL_SSL://:9092';
const TLS = 'listeners=SSL://:9092';
const MUTUAL = [TLS, 'ssl.client.auth=required'];

/** Metadata that goes through a snapshot after each change, with a function that starts a process on it. */
function createData(initial: Partial<MetadataImage> = {}, files: Record<string, string[]> = {}) {
  const metadata = {
    image: { ...emptyImage(), ...initial },
    async propose(decide: Parameters<MetadataStore['propose']>[0]) {
      this.image = decodeSnapshot(encodeSnapshot(applyChanges(this.image, decide(this.image).changes)));
    },
  };
  const check = (configs: readonly string[], flags: Partial<SecurityOptions> = {}) => {
    const defaults = [
      'sasl.enabled.mechanisms=SCRAM-SHA-512',
      ...['key', 'trust'].flatMap((kind) => [
        `ssl.${kind}store.type=PEM`,
        `ssl.${kind}store.location=/a.pem`,
      ]),
    ];
    const { config, errors } = parseBrokerConfig('', [...defaults, ...configs]);
    assert.deepEqual(errors, []);
    const disk = { list: async (path: string) => (files[path] ?? []).map((name) => ({ name })) };
    const options = { metadata, config, disk, dir: '/data', logger: silentLogger(), ...flags };
    return RememberedSecurity.check(options as SecurityOptions);
  };
  const start = async (...args: Parameters<typeof check>) => (await check(...args)).record();
  return { metadata, check, start };
}

for (const [before, after, missing] of [
  [[SASL_TLS, ACLS], [], 'authentication, TLS and ACLs'],
  [[SASL_TLS, ACLS], [SASL_TLS], 'ACLs'],
  [[SASL_TLS, ACLS], [SASL, ACLS], 'TLS'],
  [MUTUAL, [TLS], 'authentication'],
  [[SASL], [`${SASL},PLAINTEXT://:9093`], 'authentication or ACLs on every listener'],
] as const)
  test(`refuses a start without ${missing}, until the security is reset`, async () => {
    const { start } = createData();
    await start(before);
    await assert.rejects(start(after), { message: new RegExp(`without ${missing}\\. .*--reset-security`) });
    await start(before);
    await start(after, { resetSecurity: true });
    await start(after);
  });

test('accepts more protection and another kind of authentication, and writes only a change', async () => {
  const { metadata, start } = createData();
  await start([]);
  assert.equal(metadata.image.version, 0);
  for (const configs of [[SASL], MUTUAL, [SASL_TLS], [`${SASL_TLS},PLAINTEXT://:9093`, ACLS]])
    await start(configs);
  assert.equal(metadata.image.version, 3);
});

test('an unsecured process that starts at the same time does not open the cluster', async () => {
  const { check, start } = createData();
  const unsecured = await check([]);
  await start([SASL]);
  await unsecured.record();
  await assert.rejects(start([]), /data is secured/);
});

test('a drill needs the reset too, and does not store it', async () => {
  const { start } = createData({ protections: ['acls'] });
  await assert.rejects(start([], { readOnly: true }), /without ACLs/);
  await start([], { readOnly: true, resetSecurity: true });
  await assert.rejects(start([]), /without ACLs/);
});

test('recognizes the data that an earlier release has secured', async () => {
  const { protections: _, ...earlier } = JSON.parse(Buffer.from(encodeSnapshot(emptyImage())).toString());
  const image = decodeSnapshot(Buffer.from(JSON.stringify(earlier)));
  const flagged = createData(image, { '/data': ['security'], '/data/security': ['ca.pem'] });
  await assert.rejects(flagged.start([]), /without authentication, TLS and ACLs\./);
  await flagged.start([], { resetSecurity: true });
  await flagged.start([]);

  const acls = new Map([['', {} as never]]);
  const byHand = createData({ ...image, acls, startupUsers: new Set(['admin']) });
  await assert.rejects(byHand.start([]), /without authentication and ACLs\./);

  // A failed first start with --secure leaves only this file.
  const unsecured = createData(image, { '/data': ['security'], '/data/security': ['encoder.key'] });
  await unsecured.start([]);
  assert.deepEqual(unsecured.metadata.image.protections, []);
});

test('starts on a full disk after an upgrade, but not with a protection that it cannot store', async (t) => {
  const [upgraded, current] = [createData({ protections: null }), createData()];
  for (const { metadata } of [upgraded, current])
    t.mock.method(metadata, 'propose', () => Promise.reject(new MetadataError('UNAVAILABLE', 'full')));
  await upgraded.start([SASL]);
  await assert.rejects(current.start([SASL]), { code: 'UNAVAILABLE' });
});

test('a broker that has crashed does not start without its security', () => {
  const config = [...AUTHORIZER_CONFIG];
  return simulate({ config }, async (cluster) => {
    cluster.processCrash();
    config.length = 0;
    await assert.rejects(cluster.start(), /without authentication and ACLs/);
    config.push(...AUTHORIZER_CONFIG);
    await cluster.start();
  });
});

test('a restored backup does not start without the security of its original', async () => {
  const config = [ACLS];
  const fixture = new BackupFixture({ config });
  const run = async (): Promise<void> => {
    await fixture.primary.start();
    await fixture.primary.sleep(10 * POINT_MS);
    config.length = 0;
    const node = fixture.createNode(false);
    await fixture.restoreInto(node);
    await assert.rejects(node.start(), /without ACLs/);
  };
  await fixture.scheduler.run(run(), { limitMs: HOUR_MS });
});
