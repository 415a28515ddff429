// The rare states of each step. test/simulation/disk/earlier-directories.test.ts has whole directories of the
// real builds, and the power cuts.
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { crc32c } from '@moldau/protocol/records';
import { readFileIfExists, writeFileUnsynced } from '@moldau/runtime';
import { SimulatedDisk } from '@moldau/runtime/simulated';
import { migrateDataDirectory } from './migrate-data-directory.ts';

const OLD_ID = 'BLp8laPxUx7vGnc-wZ4OxQ';
const OLD_HEX = '04ba7c95a3f1531eef1a773ec19e0ec5';
const NEW_ID = 'f_VWVVwKHblgKdzxvB9yfA';
const NEW_HEX = '7ff556555c0a1db96029dcf1bc1f727c';
/** An entry of a transaction index, and its checksum, as 51f6fa967 wrote them. */
const ENTRY = Buffer.from('00000000000000000004000000000000000100000000000000020000000000000003', 'hex');
const CHECKSUM = Buffer.from('c0cc6209', 'hex');
const SEGMENT = '00000000000000000000';

async function migrate(format: number, files: Record<string, string | Buffer>) {
  const disk = new SimulatedDisk();
  for (const [path, content] of Object.entries({ 'moldau.json': `{ "format": ${format} }`, ...files })) {
    await disk.makeDirectory(dirname(`/data/${path}`));
    await writeFileUnsynced(disk, `/data/${path}`, Buffer.from(content));
  }
  disk.faults.fail({ operation: 'open', path: 'denied', code: 'DENIED', times: Infinity });
  const notices: string[] = [];
  const progress: string[] = [];
  await migrateDataDirectory({
    disk,
    directory: '/data',
    format,
    nowMs: 0,
    notify: (notice) => notices.push(notice),
    onProgress: (step, done, total) => progress.push(`${step} ${done}/${total}`),
  });
  const read = async (path: string) => Buffer.from((await readFileIfExists(disk, `/data/${path}`))!);
  const list = async (path = '') => (await disk.list(`/data${path}`)).map(({ name }) => name).sort();
  assert.equal(String(await read('moldau.json')), '{ "format": 3 }');
  return { read, list, notices: notices.join('\n'), progress };
}

function checkpoint(id: object, removed: readonly object[] = []): string {
  const body = `${JSON.stringify({ walSequence: 9, walEpoch: 2, partitions: [{ id }], removed })}\n`;
  return `moldau-log-checkpoint 1 ${crc32c(Buffer.from(body)).toString(16).padStart(8, '0')}\n${body}`;
}

test('adds the missing checksums of a transaction index, and keeps the stored ones', async () => {
  const wrong = Buffer.from('01020304', 'hex');
  const { read, progress } = await migrate(1, {
    [`logs/a-0/${SEGMENT}.txnindex`]: Buffer.concat([ENTRY, ENTRY.subarray(0, 5)]),
    [`logs/b-0/${SEGMENT}.txnindex`]: Buffer.concat([ENTRY, ENTRY, ENTRY]),
    [`logs/b-0/${SEGMENT}.txncrc`]: Buffer.concat([Buffer.alloc(4), wrong]),
    [`logs/c-0/${SEGMENT}.txnindex`]: ENTRY,
    [`logs/c-0/${SEGMENT}.txncrc`]: CHECKSUM,
  });
  assert.deepEqual(await read(`logs/a-0/${SEGMENT}.txncrc`), CHECKSUM);
  assert.deepEqual(await read(`logs/b-0/${SEGMENT}.txncrc`), Buffer.concat([CHECKSUM, wrong, CHECKSUM]));
  assert.deepEqual(progress, ['checking partitions 3/3', 'writing files 2/2', 'replacing files 2/2']);
});

test('continues after a partition that it may not read', async () => {
  const { list, notices } = await migrate(1, {
    [`logs/denied-0/${SEGMENT}.txnindex`]: ENTRY,
    'logs/Also.denied-0/partition.metadata': '',
  });
  assert.match(notices, /Skipped the transaction indexes of denied-0/);
  assert.deepEqual(await list('/logs'), ['Also.denied-0', 'denied-0']);
});

test("keeps the directory id of a cluster's member", async () => {
  const identity = { cluster: OLD_ID, seen: { version: 4, id: 'x' } };
  for (const [stored, takeover] of [
    [{}, 0],
    [{ takeover: 2 }, 2],
  ] as const) {
    const content = JSON.stringify({ ...identity, ...stored, folder: NEW_ID });
    const { read } = await migrate(1, { 'metadata/cluster.json': content });
    const converted: unknown = JSON.parse(String(await read('metadata/cluster.json')));
    assert.deepEqual(converted, { ...identity, takeover, directoryId: NEW_ID });
  }
});

test("names a directory after the checkpoint's topic id, also if partition.metadata is torn", async () => {
  const long = 'L'.repeat(249);
  for (const [topic, prefix] of [
    ['Reused', 'Reused'],
    [long, long.slice(0, 215)],
  ]) {
    const { list } = await migrate(2, {
      'logs/checkpoint': checkpoint({ topic, topicId: OLD_ID, partition: 0 }),
      [`logs/${topic}-0/partition.metadata`]: 'version: 0\ntopic_',
    });
    assert.deepEqual(await list('/logs'), [`${prefix}-0.${OLD_HEX}-live`, 'checkpoint']);
  }
});

test('does not give the directory of a recreated topic to the deleted one in the checkpoint', async () => {
  const id = { topic: 'Reused', topicId: OLD_ID, partition: 0 };
  for (const evidence of [
    { [`logs/Reused-0.${OLD_HEX}-delete/x`]: '' },
    { [`logs/Reused-0.${OLD_HEX}-retained/x`]: '' },
    { 'logs/checkpoint': checkpoint(id, [{ key: `${OLD_ID}-0`, sequence: 9 }]) },
  ]) {
    const { list } = await migrate(2, {
      'logs/checkpoint': checkpoint(id),
      'logs/Reused-0/partition.metadata': `version: 0\ntopic_id: ${NEW_ID}`,
      ...evidence,
    });
    assert.deepEqual(
      (await list('/logs')).filter((name) => name.endsWith('-live')),
      [`Reused-0.${NEW_HEX}-live`],
    );
  }
});

test("removes a standby's files, but not the records of a failback", async () => {
  const owner = { tokens: [], sequence: 0, place: { path: '93b321e8114a58a1', inode: '11740549' } };
  const { list, read, notices } = await migrate(2, {
    'owner.json': JSON.stringify({ ...owner, emptyAtMs: 1_799_520_584_799 }).padEnd(512),
    'mirror-standby.point': '',
    'joining.json': '',
    'backup.json': '',
    'divergent/orders': '',
  });
  assert.deepEqual(await list(), ['divergent', 'moldau.json', 'owner.json']);
  assert.equal(String(await read('owner.json')), `${JSON.stringify(owner).padEnd(511)}\n`);
  assert.match(notices, /\/data\/divergent has the records/);
});

test('leaves a torn owner.json to the broker', async () => {
  const { read } = await migrate(2, { 'owner.json': '{"tok' });
  assert.equal(String(await read('owner.json')), '{"tok');
});

test('does not finish an interrupted migration without its plan', async () => {
  for (const files of [{}, { 'migration.json': 'null' }, { 'migration.json': '{}' }])
    await assert.rejects(migrate(0, files), { name: 'DataMigrationError', message: /plan .* is missing/ });
});

/** The start of a metadata log of 51f6fa967: its header, its snapshot, and one frame of changes. */
const METADATA_LOG = Buffer.from(
  'TU9MRE1FVEEAAAABIZ8xTgAAAAAAAAAAAAAAAAAAAAD/TUYBAyqqswAAAkUBAAAAAAAAAAAAAAB7InZlcnNpb24iOjAsImNsdXN0' +
    'ZXJJZCI6IiIsIm5leHRQcm9kdWNlcklkIjowLCJicm9rZXJzIjpbXSwidG9waWNzIjpbXSwiY29uZmlncyI6eyJ0b3BpYyI6e30s' +
    'ImJyb2tlciI6e30sImdyb3VwIjp7fSwiY2xpZW50TWV0cmljcyI6e319LCJydW5zIjowLCJmZWF0dXJlcyI6eyJtZXRhZGF0YS52' +
    'ZXJzaW9uIjozMywidHJhbnNhY3Rpb24udmVyc2lvbiI6MiwiZ3JvdXAudmVyc2lvbiI6MSwic2hhcmUudmVyc2lvbiI6Miwic3Ry' +
    'ZWFtcy52ZXJzaW9uIjoxLCJlbGlnaWJsZS5sZWFkZXIucmVwbGljYXMudmVyc2lvbiI6MX0sImFjbHMiOltdLCJzY3JhbUNyZWRl' +
    'bnRpYWxzIjpbXSwic3RhcnR1cFVzZXJzIjpbXSwic3RhdGljT3ZlcnJpZGVzIjpbXSwiZGVsZWdhdGlvblRva2VucyI6W10sImxv' +
    'Z291dHMiOltdLCJtaXJyb3JzIjpbXSwibWlycm9yZWRUb3BpY3MiOltdLCJtaXJyb3JlZEVudHJpZXMiOltdLCJzdGFuZGJ5cyI6' +
    'W10sInNoYXJlZFByb2R1Y2VySWRzQmVsb3ciOjAsImxhc3RGYWlsb3Zlck1zIjowLCJkZWxldGVkVG9waWNJZHMiOltdLCJkZWxl' +
    'dGVkVG9waWNFcG9jaHMiOltdLCJjbGllbnRRdW90YXMiOltdff9NRgHxxKgTAAAAmQIAAAAAAAAAAAAAAlt7ImtpbmQiOiJjbHVz' +
    'dGVyLWNyZWF0ZWQiLCJjbHVzdGVySWQiOiJFNllSV3piY25CVjlKczlQZWZ0OTN3In0seyJraW5kIjoiYnJva2Vycy1zZXQiLCJi' +
    'cm9rZXJzIjpbeyJpZCI6MCwiaG9zdCI6IjEyNy4wLjAuMSIsInBvcnQiOjI1MTEwLCJyYWNrIjpudWxsfV19XQ==',
  'base64',
);

test('drops a torn frame at the end of the metadata log, and the older files', async () => {
  const newest = 'metadata/00000000000000000001.metadata';
  const whole = await migrate(1, { [newest]: METADATA_LOG });
  const torn = await migrate(1, {
    [`metadata/${SEGMENT}.metadata`]: '',
    [newest]: Buffer.concat([METADATA_LOG, Buffer.from('ff4d4601aabb', 'hex')]),
  });
  assert.match(String(await whole.read(newest)), /"topicKeys":\[\][^]*cluster-created/);
  assert.deepEqual(await torn.read(newest), await whole.read(newest));
  assert.equal((await torn.list('/metadata')).length, 1);
});

test('rejects a metadata log whose header or snapshot is corrupt', async () => {
  for (const at of [3, 11, 100]) {
    const corrupt = Buffer.from(METADATA_LOG).fill(0x7f, at, at + 1);
    await assert.rejects(migrate(1, { [`metadata/${SEGMENT}.metadata`]: corrupt }), /is corrupt/);
  }
});
