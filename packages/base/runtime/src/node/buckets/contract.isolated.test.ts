// Tier: wide, because it needs S3 and the emulators of Google Cloud Storage and Azure.
// The contract of ObjectStore, on the server of each scheme.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';

import { ScriptedS3 } from '../../../test-support/scripted-s3.ts';
import { testBucket } from '../../../test-support/test-bucket.ts';
import { testCloud } from '../../../test-support/test-cloud.ts';
import { probeObjectStore } from '../../object-store-probe.ts';
import { MissingBucketError, type ObjectStore } from '../../object-store.ts';
import { NodeClock } from '../node-clock.ts';
import { NodeRandom } from '../node-random.ts';
import { loadLibrary } from './cloud-libraries.ts';
import { type BucketOptions, openBucket } from './open-bucket.ts';

/** The long timeout allows for a heavily loaded machine. */
const runtime = { clock: new NodeClock({ keepAlive: true }), random: new NodeRandom(), timeoutMs: 60_000 };
const [s3, gs, az] = await Promise.all([testBucket('contract'), testCloud('gs'), testCloud('az')]);
for (const { missing, variables } of [gs, az]) {
  if (missing !== false) continue;
  Object.assign(process.env, variables);
  setDefaultCACertificates([...getCACertificates(), readFileSync(variables.NODE_EXTRA_CA_CERTS, 'utf8')]);
}
after(() => s3.drop());

const STORES = {
  s3: { skip: s3.missing, options: s3.options },
  gs: { skip: gs.missing, options: { bucket: gs.bucket } },
  az: { skip: az.missing, options: { bucket: az.bucket } },
};
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

for (const [scheme, { skip, options }] of Object.entries(STORES))
  describe(`a bucket at ${scheme}://`, { skip }, () => {
    let store: ObjectStore;
    const listKeys = async (prefix: string, after?: string): Promise<string[]> =>
      (await store.list(prefix, after)).map(({ key }) => key);
    before(async () => {
      store = await openBucket({ ...options, ...runtime });
    });
    after(() => store.close());

    it('passes the probe', () => probeObjectStore(store, runtime));

    it('reads an object in full and by range', async () => {
      const chunks = Array.from({ length: 200 }, (_, index) => Buffer.alloc(index * 100, index));
      const whole = Buffer.concat(chunks);
      await store.put('read/large', chunks);
      assert.ok(whole.equals(await store.get('read/large')));
      for (const [start, length] of [
        [0, 1],
        [0, whole.length + 1],
        [70_000, 900_000],
        [whole.length - 5, 100],
        [whole.length + 1, 10],
      ] as const) {
        const read = await store.get('read/large', { start, length, into: new Uint8Array(length) });
        assert.ok(whole.subarray(start, start + length).equals(read), `${length} bytes at ${start}`);
      }
      let received = 0;
      await store.get('read/large', { start: 1, length: 500_000, onProgress: (bytes) => (received = bytes) });
      assert.equal(received, 500_000);
    });

    it('stores an empty object, and reports a missing one', async () => {
      await store.put('empty', []);
      assert.equal((await store.get('empty')).length, 0);
      assert.deepEqual(await store.list('empty'), [{ key: 'empty', bytes: 0 }]);
      await assert.rejects(store.get('absent'), { code: 'NOT_FOUND' });
      await assert.rejects(store.get('absent', { start: 0, length: 1 }), { code: 'NOT_FOUND' });
    });

    it('keeps the first object of an exclusive creation', async () => {
      await store.put('once', [Buffer.from('first')], { ifAbsent: true });
      await assert.rejects(store.put('once', [Buffer.from('second')], { ifAbsent: true }), {
        code: 'EXISTS',
      });
      await store.put('once', [Buffer.from('first')]);
      assert.equal(text(await store.get('once')), 'first');
    });

    it('keeps special characters in keys, and lists in key order', async () => {
      const names = [' a ', '007', 'A', 'a%2Fb', 'a&<b>', 'a+b=c', 'a-b', 'a?b#c', 'b/c', 'true', '한글'];
      const keys = names.map((name) => `names/${name}`);
      for (const key of keys) await store.put(key, [Buffer.from(key)]);
      for (const key of keys) assert.equal(text(await store.get(key)), key);
      assert.deepEqual(await listKeys('names/'), keys);
      assert.deepEqual(await listKeys('names/', 'names/a&<b>'), keys.slice(5));
      await store.remove([...keys, 'names/absent']);
      assert.deepEqual(await listKeys('names/'), []);
    });

    it('lists 1,000 objects at a time', async () => {
      const keys = Array.from({ length: 1002 }, (_, index) => `many/${String(index).padStart(4, '0')}`);
      for (let from = 0; from < keys.length; from += 20)
        await Promise.all(keys.slice(from, from + 20).map((key) => store.put(key, [Buffer.from('x')])));
      assert.deepEqual(await listKeys('many/'), keys.slice(0, 1000));
      assert.deepEqual(await listKeys('many/', keys[0]), keys.slice(1, 1001));
      assert.deepEqual(await listKeys('many/', keys[999]), keys.slice(1000));
      assert.deepEqual(await listKeys('many/', keys.at(-1)), []);
      await store.remove(keys.slice(0, 40));
      assert.deepEqual(await listKeys('many/'), keys.slice(40));
    });

    it('rejects a cancelled request', async () => {
      await assert.rejects(store.put('cancelled', [], { signal: AbortSignal.abort() }), {
        code: 'CANCELLED',
      });
      assert.deepEqual(await listKeys('cancelled'), []);
    });

    it('does not create a bucket that must exist', async () => {
      const missing = { ...options, ...runtime, bucket: `${scheme}://missing`, mustExist: true };
      await assert.rejects(openBucket(missing), { code: 'NON_RETRIABLE', message: /there is no such/ });
    });
  });

describe('the credentials of Azure', { skip: az.missing }, () => {
  const { AZURE_STORAGE_KEY: key = '', AZURE_STORAGE_SERVICE_ENDPOINT: endpoint = '' } = az.variables;
  const withKey = (accountKey: string): string =>
    `DefaultEndpointsProtocol=https;AccountName=moldau;AccountKey=${accountKey};BlobEndpoint=${endpoint}`;
  const createSas = (permissions: string): string => {
    const blob = loadLibrary('@azure/storage-blob');
    const values = {
      containerName: 'test',
      permissions: blob.ContainerSASPermissions.parse(permissions),
      expiresOn: new Date(Date.now() + 3_600_000),
    };
    const credential = new blob.StorageSharedKeyCredential('moldau', key);
    return blob.generateBlobSASQueryParameters(values, credential).toString();
  };
  const probe = async (variables: NodeJS.ProcessEnv, options: Partial<BucketOptions> = {}): Promise<void> => {
    const environment = process.env;
    process.env = { ...environment, AZURE_STORAGE_KEY: '', ...variables };
    try {
      const store = await openBucket({ bucket: az.bucket, ...runtime, ...options });
      await probeObjectStore(store, runtime).finally(() => store.close());
    } finally {
      process.env = environment;
    }
  };

  it('accepts a connection string, and creates a missing container', async () => {
    const options = { secret: withKey(key), bucket: `az://c${az.bucket.slice(-12)}` };
    await assert.rejects(probe({}, { ...options, mustExist: true }), MissingBucketError);
    await Promise.all([0, 1].map(async () => (await openBucket({ ...runtime, ...options })).close()));
    await probe({}, { ...options, mustExist: true });
  });

  it("accepts a container's SAS with the permissions to read, write, delete and list", async () => {
    await probe({ AZURE_STORAGE_SAS_TOKEN: `?${createSas('rwdl')}` });
    await probe({}, { secret: `BlobEndpoint=${endpoint};SharedAccessSignature=${createSas('rwdl')}` });
  });

  it('rejects wrong credentials without quoting them', async () => {
    const denied = {
      code: 'NON_RETRIABLE',
      message: /: HTTP 40[03] \w*Auth\w+(?:\. Grant the role [\w ,]+\.)?$/,
    };
    await assert.rejects(probe({ AZURE_STORAGE_SAS_TOKEN: createSas('rl') }), denied);
    await assert.rejects(probe({}, { secret: withKey('d3Jvbmc=') }), denied);
  });

  it('uses a managed identity through DefaultAzureCredential', async (t) => {
    const identity = await ScriptedS3.start();
    t.after(() => identity.stop());
    const now = Math.floor(Date.now() / 1000);
    const claims = {
      aud: 'https://storage.azure.com',
      iss: 'https://sts.windows.net/t/',
      iat: now,
      nbf: now,
    };
    const parts = [{ alg: 'HS256', typ: 'JWT' }, { ...claims, exp: now + 86_400 }, 'signature'];
    const token = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    const body = JSON.stringify({ access_token: token, expires_on: now + 86_400, token_type: 'Bearer' });
    identity.respond = () => ({ status: 200, headers: { 'content-type': 'application/json' }, body });
    await probe({ IDENTITY_ENDPOINT: identity.endpoint, IDENTITY_HEADER: 'header' });
    assert.match(identity.requests[0]!.url, /storage\.azure\.com/);
  });
});
