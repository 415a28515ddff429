// Tier: ci, because it starts many processes.
// Runs `moldau adopt` and `moldau dump-log` as processes on a real disk and checks their output and exit
// codes.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { buildBatch } from '@moldau/protocol/records';
import { CLI } from '../test-support/cli-file.ts';

const SEGMENT = '00000000000000000000.log';

function moldau(...args: string[]): { status: number | null; out: string; err: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [CLI, ...args], { encoding: 'utf8' });
  return { status, out: stdout, err: stderr };
}

describe('adopt and dump-log on a Kafka log directory', () => {
  let directory = '';
  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'moldau-cli-'));
    const partition = join(directory, 'kafka', 'orders-0');
    mkdirSync(partition, { recursive: true });
    writeFileSync(join(directory, 'kafka', 'meta.properties'), 'version=0\nbroker.id=1\n');
    writeFileSync(join(directory, 'kafka', '.kafka_cleanshutdown'), '');
    const records = [{ timestamp: 5, key: Buffer.from('k'), value: Buffer.from('v') }];
    writeFileSync(join(partition, SEGMENT), buildBatch({ records, leaderEpoch: 0 }));
  });
  after(() => rmSync(directory, { recursive: true, force: true }));

  it('adopt copies a topic and fails if it already exists', () => {
    const command = ['adopt', '--from', join(directory, 'kafka'), '--data', join(directory, 'data')];
    const first = moldau(...command);
    assert.equal(first.status, 0, first.err);
    assert.match(first.out, /^orders +1 +1 +7\d B$/m);
    assert.match(first.out, /Start the broker with "moldau serve/);
    const again = moldau(...command);
    assert.equal(again.status, 1);
    assert.match(again.err, /^moldau: The data directory .* already has a topic orders/);
  });

  it('both exit with 2 on invalid arguments', () => {
    assert.equal(moldau('adopt').status, 2);
    assert.equal(moldau('adopt', '--from', 'x', '--link', '--copy').status, 2);
    assert.equal(moldau('dump-log').status, 2);
    assert.equal(moldau('dump-log', '--offsets-decoder', '--plain', 'x').status, 2);
  });

  it('dump-log prints readable batches and exits with 1 on corruption', () => {
    const path = join(directory, 'kafka', 'orders-0', SEGMENT);
    const intact = moldau('dump-log', '--print-data-log', path);
    assert.equal(intact.status, 0, intact.err);
    assert.match(intact.out, /^record offset=0 timestamp=5 key="k" value="v"$/m);
    const json = moldau('dump-log', '--print-data-log', '--json', path);
    const last = JSON.parse(json.out.trimEnd().split('\n').at(-1)!) as object;
    assert.deepEqual(last, { row: 'record', offset: 0, timestamp: 5, key: 'k', value: 'v' });

    const torn = join(directory, SEGMENT);
    writeFileSync(
      torn,
      Buffer.concat([buildBatch({ records: [{ timestamp: 1, value: null }] }), Buffer.alloc(30, 1)]),
    );
    const corrupt = moldau(
      'dump-log',
      torn,
      join(directory, 'none.log'),
      join(directory, 'kafka', 'meta.properties'),
    );
    assert.equal(corrupt.status, 1);
    assert.match(
      corrupt.out,
      /^corruption position=\d+ .* next=null advice="All earlier batches are intact/m,
    );
    assert.match(corrupt.err, /1 corrupt region/);
    assert.match(corrupt.err, /unrecognized file name/);
  });
});
