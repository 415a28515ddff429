// Tests `moldau doctor`, `trace`, `bench` and `completion` against a healthy cluster.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { eventually } from '@moldau/runtime/test-support';
import { clusterForFile } from '../cluster-under-test.ts';
import { createCli } from './run-cli.ts';

const cluster = await clusterForFile();
const moldau = createCli(cluster.brokers);

describe('moldau diagnostic commands', () => {
  it('doctor checks every broker and diagnoses an unreachable address', async () => {
    const healthy = await moldau(['doctor', '-o', 'json']);
    const findings = JSON.parse(healthy.out) as { check: string; verdict: string }[];
    assert.ok(
      findings.some(({ check, verdict }) => check.startsWith('address of broker') && verdict === 'ok'),
      healthy.out,
    );
    const unreachable = await moldau(['doctor', '-b', 'localhost:1']);
    assert.equal(unreachable.status, 1);
    assert.match(
      unreachable.out,
      /✗ TCP to localhost:1 +connection refused[^\n]*\n +→ Check that the broker is running/,
    );
    const secure = await moldau(['doctor', '--tls', '-b', cluster.brokers[0]!]);
    assert.match(secure.out, /speaks Kafka without TLS\n +→ Omit --tls/);
  });

  it('trace shows the requests and responses between a client and all brokers', async () => {
    const topic = cluster.uniqueName('cli-trace');
    await moldau(['topics', 'create', topic, '-n', '3']);
    const interrupt = new AbortController();
    let listening: (address: string) => void = () => {};
    const address = new Promise<string>((resolve) => {
      listening = resolve;
    });
    const tracing = moldau(['trace', '--listen', 'localhost:0', '-o', 'json'], {
      interrupt: interrupt.signal,
      onOutput: (_out, err) => {
        const [, found] = /Point the client at (\S+)\. /.exec(err) ?? [];
        if (found !== undefined) listening(found);
      },
    });
    const proxyAddress = await address;
    const sent = await moldau(['produce', topic, '-b', proxyAddress], { input: 'a\nb\n' });
    assert.equal(sent.status, 0, sent.err);
    const read = await moldau(['consume', topic, '--exit', '-b', proxyAddress]);
    assert.deepEqual(read.out.trimEnd().split('\n').sort(), ['a', 'b']);
    interrupt.abort();
    const lines = (await tracing).out
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as { api: string; direction: string; problem?: string });
    const seen = new Set(lines.map(({ api, direction }) => `${direction} ${api}`));
    for (const expected of [
      'request Produce',
      'response Produce',
      'request Fetch',
      'response Metadata',
      'response ApiVersions',
    ]) {
      assert.ok(seen.has(expected), `${expected} is not among ${[...seen].join(', ')}`);
    }
    assert.deepEqual(
      lines.filter(({ problem }) => problem !== undefined),
      [],
    );
  });

  it('bench measures produce, consume and end-to-end performance', async () => {
    const topic = cluster.uniqueName('cli-bench');
    for (const args of [
      ['produce', '-n', '2000'],
      ['consume', '-n', '2000'],
      ['e2e', '-n', '50'],
    ]) {
      const [mode, ...rest] = args;
      const run = await moldau(['bench', mode!, topic, ...rest, '-s', '100', '-o', 'json']);
      assert.equal(run.status, 0, run.err);
      const result = JSON.parse(run.out) as { records: number; latency: { p99: number } | null };
      assert.ok(result.records >= Number(rest[1]), run.out);
      assert.equal(result.latency === null, mode === 'consume');
    }
  });

  it('completion suggests commands, options and topics', async () => {
    const topic = cluster.uniqueName('cli-complete');
    await moldau(['topics', 'create', topic]);
    const words = async (...typed: string[]): Promise<string[]> =>
      (await moldau(['completion', '--words', '--', ...typed])).out
        .trimEnd()
        .split('\n')
        .map((line) => line.split('\t')[0]!);
    assert.deepEqual(await words('topics', 'de'), ['describe', 'delete', 'delete-records']);
    assert.deepEqual(await words('consume', '--fr'), ['--from']);
    // Completion has a short timeout, so retry until the brokers respond in time.
    await eventually(async () =>
      assert.deepEqual(await words('topics', 'describe', topic.slice(0, -2)), [topic]),
    );
    assert.match((await moldau(['completion', 'zsh'])).out, /^#compdef moldau/);
  });
});
