// Tests that records pass through `moldau produce`, `consume` and `groups` unchanged.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, it } from 'node:test';
import { connect } from '@moldau/client';
import { clusterForFile, RECENT } from '../cluster-under-test.ts';
import { createCli } from './run-cli.ts';

const cluster = await clusterForFile();
const moldau = createCli(cluster.brokers);

describe('moldau produce and consume', () => {
  async function createTopic(partitions: number): Promise<string> {
    const topic = cluster.uniqueName('cli-records');
    const created = await moldau(['topics', 'create', topic, '-n', String(partitions)]);
    assert.equal(created.status, 0, created.err);
    return topic;
  }

  it('copies JSON lines between topics without losing bytes, nulls, headers, partitions or timestamps', async () => {
    const [first, second] = [await createTopic(3), await createTopic(3)];
    const bytes = (at: number): unknown =>
      [{ base64: randomBytes(20).toString('base64') }, 'tëxt\n"\u0000', '', null][at % 4];
    const lines = Array.from({ length: 200 }, (_, at) =>
      JSON.stringify({
        partition: at % 3,
        timestamp: RECENT + at,
        key: bytes(at),
        value: bytes(at + 1),
        headers:
          at % 5 === 0
            ? [
                ['a', bytes(at + 2)],
                ['a', bytes(at + 3)],
                ['ü', 'x'],
              ]
            : [],
      }),
    ).join('\n');
    const sent = await moldau(['produce', first, '-F', 'json'], { input: lines });
    assert.equal(sent.status, 0, sent.err);
    assert.match(sent.err, /^200 records stored/);
    const dumped = await moldau(['consume', first, '--exit', '-o', 'json']);
    assert.equal(dumped.status, 0, dumped.err);
    assert.equal(dumped.out.trimEnd().split('\n').length, 200);
    const copied = await moldau(['produce', second, '-F', 'json', '-z', 'zstd'], { input: dumped.out });
    assert.equal(copied.status, 0, copied.err);
    const again = await moldau(['consume', second, '--exit', '-o', 'json']);
    const sorted = (text: string): string[] =>
      text.replaceAll(`"topic":"${second}"`, `"topic":"${first}"`).trimEnd().split('\n').sort();
    assert.deepEqual(sorted(again.out), sorted(dumped.out));
  });

  it('supports keys, tombstones, templates, filters and start positions', async () => {
    const topic = await createTopic(1);
    const sent = await moldau(['produce', topic, '-K', ':', '--tombstones', '-v'], {
      input: 'a:1\nb:{"n":5}\nc:\n',
    });
    assert.equal(sent.out, [0, 1, 2].map((offset) => `${topic}-0 @${offset}\n`).join(''));
    const printed = async (...args: string[]): Promise<string> => {
      const result = await moldau(['consume', topic, '--exit', ...args]);
      assert.equal(result.status, 0, result.err);
      return result.out;
    };
    assert.equal(await printed(), '1\n{"n":5}\n\n');
    assert.equal(await printed('-f', '%o %k=%s (%S)\\n'), '0 a=1 (1)\n1 b={"n":5} (7)\n2 c= (-1)\n');
    assert.equal(await printed('-f', '%k\\n', '--last', '2'), 'b\nc\n');
    assert.equal(await printed('-f', '%k\\n', '--from', '1', '-n', '1'), 'b\n');
    assert.equal(await printed('-f', '%k\\n', '--filter', 'json.n>4'), 'b\n');
    assert.equal(await printed('-f', '%k\\n', '--from', '2020-01-01', '--filter', 'key~[ac]'), 'a\nc\n');
    await moldau(['produce', topic], { input: 'not\nJSON\n' });
    const { out, err } = await moldau(['consume', topic, '-e', '-f', '%k\\n', '--filter', 'json.n!=4']);
    assert.equal(out, 'a\nb\nc\n');
    assert.match(err, /skipped the record at offset 3 .*skipped 2 records whose values are not JSON/s);
  });

  it('--last counts records, not transaction markers', async () => {
    const topic = await createTopic(2);
    await using kafka = connect({ brokers: cluster.brokers });
    await using producer = kafka.producer({ transactionalId: cluster.uniqueName('cli-last') });
    for (const value of ['a', 'b', 'c', 'd']) {
      const sent = producer.transaction(async (open) => {
        await open.send(topic, { partition: 0, value });
        if (value === 'd') throw new Error('aborted');
      });
      await (value === 'd' ? assert.rejects(sent) : sent);
    }
    const { status, out } = await moldau(['consume', topic, '--last', '2', '--exit']);
    assert.deepEqual([status, out], [0, 'b\nc\n']);
  });

  it('reports the line number of an invalid record, or skips it with --skip-bad-lines', async () => {
    const topic = await createTopic(1);
    const input = '{"value":"1"}\nnothing\n{"value":"2"}\n';
    const rejected = await moldau(['produce', topic, '-F', 'json'], { input });
    assert.equal(rejected.status, 4, 'the first record is stored');
    assert.match(rejected.err, /standard input, line 2 is not a valid record/);
    const skipped = await moldau(['produce', topic, '-F', 'json', '--skip-bad-lines'], { input });
    assert.equal(skipped.status, 0);
    assert.match(skipped.err, /line 2: invalid JSON/);
  });

  it('reports a produce error, not a parse error, when it stops in the middle of a line', async () => {
    const topic = cluster.uniqueName('cli-failing');
    await moldau(['topics', 'create', topic, '-n', '1']);
    const line = (partition: number): string => `${JSON.stringify({ partition, value: 'x'.repeat(50) })}\n`;
    const failed = await moldau(['produce', topic, '-F', 'json'], {
      input: line(0).repeat(10) + line(9).repeat(20_000),
    });
    assert.match(failed.err, /line 11: UNKNOWN_TOPIC_OR_PARTITION/);
    assert.doesNotMatch(failed.err, /is not a valid record/);
    assert.equal(failed.status, 4);
  });

  it('names the line that a compacted topic rejects, not the others in its batch', async () => {
    const topic = cluster.uniqueName('cli-compacted');
    await moldau(['topics', 'create', topic, '-n', '1', '--config', 'cleanup.policy=compact']);
    const rejected = await moldau(['produce', topic, '-F', 'json'], {
      input: '{"key":"a","value":"1"}\n{"key":"b","value":"1"}\n{"value":"1"}\n{"key":"c","value":"1"}\n',
    });
    assert.match(rejected.err, /line 3: INVALID_RECORD/);
    assert.equal(rejected.status, 1);
  });

  it('follows until Ctrl-C', async () => {
    const topic = await createTopic(1);
    const interrupt = new AbortController();
    const following = moldau(['consume', topic, '--from', 'earliest'], {
      interrupt: interrupt.signal,
      onOutput: (out) => {
        if (out === 'one\ntwo\n') interrupt.abort();
      },
    });
    await moldau(['produce', topic], { input: 'one\n' });
    await moldau(['produce', topic], { input: 'two\n' });
    const { status, out } = await following;
    assert.equal(out, 'one\ntwo\n');
    assert.equal(status, 130);
  });

  it('repeated consume --exit runs in a group read every record exactly once', async () => {
    const [topic, group] = [await createTopic(2), cluster.uniqueName('cli-live')];
    const lines = Array.from({ length: 1500 }, (_, at) => String(at));
    let sent = false;
    const sending = moldau(['produce', topic, '--rate', '500'], { input: lines.join('\n') }).then(
      (result) => {
        assert.equal(result.status, 0, result.err);
        sent = true;
      },
    );
    const read: string[] = [];
    for (let last = false; !last;) {
      last = sent;
      const result = await moldau(['consume', topic, '-g', group, '--from', 'earliest', '--exit']);
      assert.equal(result.status, 0, result.err);
      read.push(...result.out.split('\n').slice(0, -1));
    }
    await sending;
    assert.deepEqual(
      read.sort((a, b) => Number(a) - Number(b)),
      lines,
    );
  });

  it('commits group offsets, reports the lag, and exports and resets the offsets', async () => {
    const [topic, group] = [await createTopic(2), cluster.uniqueName('cli-group')];
    await moldau(['produce', topic], { input: '1\n2\n3\n' });
    const read = await moldau(['consume', topic, '-g', group, '--from', 'earliest', '--exit']);
    assert.equal(read.status, 0, read.err);
    assert.deepEqual(read.out.trimEnd().split('\n').sort(), ['1', '2', '3']);
    await moldau(['produce', topic], { input: '4\n' });
    const lag = await moldau(['groups', 'lag', group, '-o', 'json', '--max', '0']);
    assert.equal(lag.status, 6, lag.err);
    assert.equal((JSON.parse(lag.out) as { total: number }[])[0]!.total, 1);
    const exported = await moldau(['groups', 'export', group]);
    assert.match(exported.out, new RegExp(`^${topic},0,\\d\n${topic},1,\\d\n$`));
    const planned = await moldau(['groups', 'seek', group, '--to', 'earliest', '--dry-run', '-o', 'json']);
    assert.ok((JSON.parse(planned.out) as { to: number }[]).every(({ to }) => to === 0));
    assert.equal((await moldau(['groups', 'seek', group, '--to', 'earliest', '--yes'])).status, 0);
    const all = await moldau(['consume', topic, '-g', group, '--exit']);
    assert.deepEqual(all.out.trimEnd().split('\n').sort(), ['1', '2', '3', '4']);
    const deleted = await moldau(['groups', 'delete', group, '--yes']);
    assert.equal(deleted.status, 0, deleted.err);
  });
});
