import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedConnect } from '../../../test-support/simulated-connect.ts';
import type { RawConsumerRecord } from '../convert-records.ts';
import { DeliveryLog } from './delivery-log.ts';
import { Redrives } from './redrives.ts';

/** The sink `shop` has rejected the record `a`. It now reads a record that claims to be a copy of that. */
async function readCopy({ kafka, logger }: SimulatedConnect, sink: string, value: string) {
  const headers = { 'moldau.redrive.for': sink, 'moldau.redrive.offset': '0' };
  await kafka.producer().sendMany('clicks', [{ value: 'a' }, { value, headers }]);
  const records: RawConsumerRecord[] = [];
  for await (const record of kafka.consumer({ assign: [{ topic: 'clicks', partition: 0, offset: 1 }] }))
    if (records.push(record) > 0) break;
  const deliveries = new DeliveryLog({ next: 0, bounds: [], knownFrom: 0 });
  deliveries.startAt(0);
  deliveries.markMissing(0);
  const redrives = new Redrives({ name: 'shop', kafka, logger });
  return { redrives, select: () => redrives.select(records, deliveries, new AbortController().signal) };
}

test('skips the copy for another sink without a warning, although this sink lacks the original', () =>
  SimulatedConnect.run(async (simulation) => {
    const { redrives, select } = await readCopy(simulation, 'other', 'a');
    assert.deepEqual([(await select()).records, redrives.warning], [[], undefined]);
  }));

test('does not give a record the identity of an original with another value', () =>
  SimulatedConnect.run(async (simulation) => {
    const { records, originals, repeated } = await (await readCopy(simulation, 'shop', 'b')).select();
    assert.deepEqual([records.length, originals?.size, repeated], [1, 0, [1]]);
  }));

test('reports a skipped record that is no copy, and counts it once if its batch is read again', () =>
  SimulatedConnect.run(async (simulation) => {
    const { redrives, select } = await readCopy(simulation, 'other', 'b');
    await select();
    await select();
    assert.match(redrives.warning!, /was not found: 1\. The first is in clicks-0 at offset 1/);
  }));
