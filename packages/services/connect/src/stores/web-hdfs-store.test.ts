// Tests the store against a fake NameNode and DataNode that respond as Hadoop 3.4 does.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { freePort } from '@moldau/runtime/test-support';
import { ConfinedDisk } from '../toolkit/allowed-files.ts';
import { WebHdfsStore } from './web-hdfs-store.ts';

/**
 * Starts a fake WebHDFS server, and returns its files by absolute path.
 *
 * @param crashesAfterRename closes the connection instead of responding to a RENAME that has taken effect
 * @param maxBytes the length to which the DataNode cuts each file
 */
async function startFakeHadoop(
  t: TestContext,
  { files = new Map<string, Buffer>(), crashesAfterRename = false, maxBytes = Infinity } = {},
): Promise<{ readonly url: string; readonly files: Map<string, Buffer> }> {
  const server = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url!, 'http://x');
    const path = decodeURIComponent(pathname.replace('/webhdfs/v1', ''));
    const json = (status: number, value: unknown): void => {
      request.resume();
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value));
    };
    const missing = (): void =>
      json(404, { RemoteException: { exception: 'FileNotFoundException', message: `no ${path}` } });
    switch (searchParams.get('op')) {
      case 'CREATE':
        request.resume();
        response.writeHead(307, { location: `${url}/data${pathname}` }).end();
        return;
      case 'RENAME': {
        const to = searchParams.get('destination')!;
        const content = files.get(path);
        if (content === undefined || files.has(to)) return json(200, { boolean: false });
        files.delete(path);
        files.set(to, content);
        if (crashesAfterRename) return void response.destroy();
        return json(200, { boolean: true });
      }
      case 'MKDIRS':
        return json(200, { boolean: true });
      case 'DELETE':
        return json(200, { boolean: files.delete(path) });
      case 'GETFILESTATUS':
        return files.has(path) ? json(200, { FileStatus: { length: files.get(path)!.length } }) : missing();
      case 'OPEN':
        return files.has(path) ? void response.end(files.get(path)) : missing();
      case 'LISTSTATUS': {
        const inside = [...files.keys()].filter((name) => name.startsWith(`${path}/`));
        if (inside.length === 0) return missing();
        const names = inside.map((name) => {
          const [pathSuffix, child] = name.slice(path.length + 1).split('/');
          return { pathSuffix, type: child === undefined ? 'FILE' : 'DIRECTORY' };
        });
        return json(200, { FileStatuses: { FileStatus: names } });
      }
      default:
        // A DataNode sends 100 Continue even if the request does not ask for it.
        response.writeContinue();
        void buffer(request).then((content) => {
          files.set(path.replace('/data', ''), content.subarray(0, maxBytes));
          response.writeHead(201).end();
        });
    }
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, files };
}

function createStore(...urls: string[]): WebHdfsStore {
  return new WebHdfsStore({
    urls: urls.map((url) => `${url}/webhdfs/v1`),
    directory: '/topics',
    directoryConfig: 'topics.dir',
    credentials: {},
    endpoint: { configKey: 'hdfs.url', timeoutMs: 600_000 },
    disk: new ConfinedDisk(tmpdir(), [tmpdir()]),
  });
}

void test('uploads files, renames them idempotently, and lets only one caller claim a name', async (t) => {
  const { url, files } = await startFakeHadoop(t);
  const staging = mkdtempSync(join(tmpdir(), 'moldau-hdfs-'));
  t.after(() => rmSync(staging, { recursive: true }));
  const store = createStore(url);
  writeFileSync(join(staging, 'grown'), 'records');
  await store.upload(join(staging, 'grown'), '_moldau/draft', 7);
  await assert.rejects(store.upload(join(staging, 'grown'), '_moldau/short', 8), /7 bytes instead of 8/);
  await store.move('_moldau/draft', 'clicks/day=1/a+b.jsonl');
  await store.move('_moldau/draft', 'clicks/day=1/a+b.jsonl');
  assert.equal(files.get('/topics/clicks/day=1/a+b.jsonl')!.toString(), 'records');
  await assert.rejects(store.move('_moldau/none', 'clicks/none'), /did not rename _moldau\/none/);
  assert.equal(await store.claim('_moldau/0.json', Buffer.from('one')), true);
  assert.equal(await store.claim('_moldau/0.json', Buffer.from('two')), false);
  assert.equal(Buffer.from((await store.read('_moldau/0.json'))!).toString(), 'one');
  assert.deepEqual(await store.list('_moldau'), ['0.json']);
  assert.deepEqual(await Readable.from(store.listTree('clicks')).toArray(), ['clicks/day=1/a+b.jsonl']);
  assert.deepEqual(await store.list('nowhere'), []);
  assert.equal(await store.read('nothing'), undefined);
});

void test('a claim succeeds if its NameNode fails after the rename', async (t) => {
  const { url, files } = await startFakeHadoop(t, { crashesAfterRename: true });
  const store = createStore(url, (await startFakeHadoop(t, { files })).url);
  assert.equal(await store.claim('v1', Buffer.from('one')), true);
  assert.deepEqual([...files.keys()], ['/topics/v1']);
});

void test("does not take a proxy's 404 for a missing file, and tries the next NameNode", async (t) => {
  const proxy = createServer((_, response) => response.writeHead(404).end('no route'));
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => proxy.close().closeAllConnections());
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  await assert.rejects(createStore(url).list('x'), /^RetriableError: .*"hdfs.url".*status 404: no route/);
  await assert.rejects(createStore(url).read('x'), /status 404/);
  assert.deepEqual(await createStore(url, (await startFakeHadoop(t)).url).list('x'), []);
});

void test('follows a redirect to another server only for WebHDFS, and without the password', async (t) => {
  const received: unknown[] = [];
  const other = createServer(({ url, headers }, response) => {
    received.push([url, headers.authorization]);
    response.end();
  });
  const listen = async (server: typeof other): Promise<string> => {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => server.close().closeAllConnections());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const target = await listen(other);
  const nameNode = await listen(
    createServer(({ url }, response) => {
      const path = url!.includes('secret') ? '/latest/meta-data' : '/webhdfs/v1/a';
      response.writeHead(307, { location: target + path }).end();
    }),
  );
  const store = new WebHdfsStore({
    urls: [`${nameNode}/webhdfs/v1`],
    directory: '/topics',
    directoryConfig: 'url',
    credentials: { 'connection.username': 'knox', 'connection.password': 'pw' },
    endpoint: { configKey: 'url', timeoutMs: 60_000 },
  });
  await assert.rejects(store.read('secret'), /^AccessError: .* redirects to .*meta-data, which is not/);
  await assert.rejects(store.write('secret', Buffer.of(1)), /^AccessError: .* redirects to/);
  assert.deepEqual(received, []);
  await store.write('a', Buffer.of(1)).catch(() => {});
  assert.deepEqual(received[0], ['/webhdfs/v1/a', undefined]);
});

void test('names the endpoint that cannot be reached', async () => {
  const port = await freePort();
  await assert.rejects(
    createStore(`http://127.0.0.1:${port}`).list('x'),
    /^RetriableError: HDFS at http:\/\/127.0.0.1:\d+ \("hdfs.url"\) cannot be reached: .*ECONNREFUSED/,
  );
});

void test('reads only the start of an endless error, and does not retry a permanent exception', async (t) => {
  const denied = { exception: 'AccessControlException', message: 'Permission denied\n\tat Checker' };
  const server = createServer(({ url }, response) => {
    const write = (): void => void response.write('"message":"'.repeat(100_000));
    response.writeHead(403).on('drain', write);
    if (url!.includes('denied')) response.end(JSON.stringify({ RemoteException: denied }));
    else write();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const store = createStore(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await assert.rejects(store.read('denied'), /^AccessError: .* failed: Permission denied$/);
  await assert.rejects(store.read('endless'), /^RetriableError: .* failed: status 403: /);
});

void test('advises a recursive chown only if another user owns the content of the directory', async (t) => {
  let inode = '/topics/clicks';
  const server = createServer((_, response) => {
    const message = `Permission denied: user=root, access=WRITE, inode="${inode}":dr.who:supergroup:drwxr-xr-x`;
    const RemoteException = { exception: 'AccessControlException', message };
    response.writeHead(403).end(JSON.stringify({ RemoteException }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const store = createStore(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await assert.rejects(
    store.remove(['a']),
    /selects the owner, dr\.who\..*: hdfs dfs -chown -R root \/topics$/,
  );
  inode = '/';
  await assert.rejects(store.remove(['a']), /-mkdir -p \/topics && hdfs dfs -chown root \/topics$/);
});

void test('fails if HDFS has stored only a part of a file', async (t) => {
  const store = createStore((await startFakeHadoop(t, { maxBytes: 2 })).url);
  await assert.rejects(store.write('a', Buffer.from('one')), /has 2 bytes instead of 3/);
});

void test('fails if another file has the name to which it moves a file', async (t) => {
  const store = createStore((await startFakeHadoop(t)).url);
  for (const name of ['draft', 'foreign']) await store.write(name, Buffer.from(name));
  await assert.rejects(store.move('draft', 'foreign'), /^ConnectorFailure: HDFS already has/);
});

void test('a claim fails if the winner has deleted its draft as a leftover', async (t) => {
  const { url, files } = await startFakeHadoop(t);
  const store = createStore(url);
  files.set('/topics/v1', Buffer.from('one'));
  t.mock.method(store, 'write', async () => {});
  assert.equal(await store.claim('v1', Buffer.from('two')), false);
});
