// Measures `moldau mirror promote` with many partitions, and the cost of an idle mirror.
//
// Invariant: a promotion counts only if every partition then accepts a record at the source's end offset, and
// every group has the source's offsets.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@moldau/client';
import { forEachConcurrent } from '@moldau/primitives';
import { buildBatch } from '@moldau/protocol/records';
import { threadSeconds } from '../../test/harness/process-tree.ts';
import { checkErrors, commitOffsets, produceBatch, waitForCoordinator } from '../../test/harness/requests.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { type Cells, log, number, table } from '../report.ts';
import { createStallReader, STALL_PROBE_FLAGS } from '../scale/one-broker.ts';
import { createNumberedTopics, range } from '../scale/populate.ts';
import type { Server } from '../systems/system.ts';
import { createMirror, ROUND_TRIP_MS, runMirrorCommand, startSource, startTarget } from './sites.ts';

const SHAPES = [
  { topics: 10, partitions: 10 },
  { topics: 10, partitions: 100 },
  { topics: 1000, partitions: 1 },
  { topics: 100, partitions: 100 },
];
const GROUPS = range(5).map((index) => `group-${index}`);
const CONCURRENT_REQUESTS = 50;
/** After the first copy, the mirror still copies and renews the offsets, and the JIT compiler is busy. */
const SETTLE_MS = 20_000;
/** Covers two rounds in which the mirror follows the source's metadata. */
const IDLE_MS = 10_000;
const TARGET = { partitions: 1000, seconds: 5 };

interface Layout {
  readonly topics: readonly string[];
  readonly partitions: readonly number[];
}

/** Returns the blocks of the report. */
export async function measurePromotion(directory: string, scale: number): Promise<string[]> {
  const rows: Cells[] = [];
  for (const [index, shape] of SHAPES.entries()) {
    rows.push(await measureShape(join(directory, String(index)), shape, scale));
    log(`promote: ${rows.at(-1)!.join(' | ')}`);
  }
  return [
    `Each partition has a record, and an offset of each of ${GROUPS.length} groups. A time covers the whole ` +
      "command,\nwith its start and its quiet period of 2 s. A pause is one of the target's event loop.",
    table(
      [
        'Partitions',
        'Topics',
        'Promote (s)',
        `Promote, ${ROUND_TRIP_MS} ms round trip (s)`,
        'Longest pause in create (ms)',
        'Longest pause in promote (ms)',
        "Idle mirror's CPU (%)",
        `Under ${TARGET.seconds} s`,
      ],
      rows,
    ),
  ];
}

async function measureShape(
  directory: string,
  shape: (typeof SHAPES)[number],
  scale: number,
): Promise<Cells> {
  await using cleanup = new AsyncDisposableStack();
  const source = await startSource(cleanup, join(directory, 'source'));
  const layout = await populate(source.server, shape);

  const near = await startTarget(cleanup, join(directory, 'near'));
  await createMirror(near, source.server.address);
  await sleep(SETTLE_MS * scale);
  const pids = near.pids();
  const cpuBefore = threadSeconds(pids);
  await sleep(IDLE_MS * scale);
  const idlePercent = (100 * (threadSeconds(pids) - cpuBefore)) / ((IDLE_MS * scale) / 1000);
  const nearSeconds = await timePromotion(near);
  await verify(near, layout);
  await near.stop(0);

  // The probe's timer would add to the CPU time of the idle mirror, so only this target has it.
  const distant = await startTarget(cleanup, join(directory, 'distant'), STALL_PROBE_FLAGS);
  const readStall = createStallReader(distant);
  await readStall();
  await createMirror(distant, source.distantAddress);
  const createPauseMs = await readStall();
  const distantSeconds = await timePromotion(distant);
  const promotePauseMs = await readStall();
  await verify(distant, layout);

  const total = shape.topics * shape.partitions;
  const verdict = Math.max(nearSeconds, distantSeconds) < TARGET.seconds ? 'met' : '**missed**';
  return [
    ...[total, shape.topics].map((count) => number(count, 0)),
    ...[nearSeconds, distantSeconds].map((seconds) => number(seconds, 2)),
    ...[createPauseMs, promotePauseMs].map((ms) => number(ms, 0)),
    number(idlePercent, 1),
    total === TARGET.partitions ? verdict : 'no target',
  ];
}

async function populate(source: Server, shape: (typeof SHAPES)[number]): Promise<Layout> {
  using client = await WireClient.open(source.port);
  const topics = await createNumberedTopics(client, shape.topics, shape.partitions);
  const layout = { topics, partitions: range(shape.partitions) };
  await appendToAll(client, layout, 0);
  const offsets = layout.partitions.map((partition) => [partition, 1] as const);
  for (const group of GROUPS) {
    await waitForCoordinator(client, 'group', group);
    await forEachConcurrent(topics, CONCURRENT_REQUESTS, async (topic) =>
      checkErrors('OffsetCommit', await commitOffsets(client, group, topic, offsets)),
    );
  }
  return layout;
}

async function appendToAll(
  client: WireClient,
  { topics, partitions }: Layout,
  offset: number,
): Promise<void> {
  const batch = buildBatch({ records: [{ timestamp: Date.now(), value: Buffer.from('record') }] });
  await forEachConcurrent(topics, CONCURRENT_REQUESTS, async (topic) => {
    const results = await produceBatch(client, topic, partitions, batch);
    checkErrors('Produce', results);
    for (const { baseOffset } of results) assert.equal(baseOffset, offset);
  });
}

async function timePromotion(target: Server): Promise<number> {
  const startMs = performance.now();
  await runMirrorCommand(target, 'promote');
  return (performance.now() - startMs) / 1000;
}

async function verify(target: Server, layout: Layout): Promise<void> {
  using client = await WireClient.open(target.port);
  await appendToAll(client, layout, 1);
  await using kafka = connect({ brokers: [target.address] });
  for (const group of GROUPS) {
    const copied = (await kafka.admin.groups.committed(group)).filter(({ offset }) => offset === 1);
    assert.equal(copied.length, layout.topics.length * layout.partitions.length, `the offsets of ${group}`);
  }
}
