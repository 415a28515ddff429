// Reads every partition from the beginning and compares it with the acknowledgements. Each record must appear
// once, in order, at its acknowledged offset, and no other record may appear.
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/generated/fetch.ts';
import { batchNextOffset, batchSizeInBytes } from '@moldau/protocol/records/batch-header.ts';
import { checkBatch } from '@moldau/protocol/records/check-batch.ts';
import { concatRecords } from '@moldau/protocol/records/record-pieces.ts';
import { readRecords } from '@moldau/protocol/records/record-reader.ts';
import { recordValue, type CrashRun } from './crash-run.ts';
import type { WireClient } from './wire-client.ts';

/** The last Fetch version that identifies topics by name. */
const FETCH_VERSION = 12;
const MAX_BYTES = 4 * 1024 * 1024;

/** Adds any violations to `run.violations`. Returns the number of records read. */
export async function readBack(client: WireClient, run: CrashRun): Promise<number> {
  let total = 0;
  for (let partition = 0; partition < run.partitions; partition++)
    total += await readPartition(client, run, partition);
  return total;
}

async function readPartition(client: WireClient, run: CrashRun, partition: number): Promise<number> {
  const acknowledged = run.acknowledged[partition] as number[];
  let offset = 0;
  let expected = 0;
  for (;;) {
    const response = await fetchFrom(client, run.topic, partition, offset);
    if (response.errorCode !== ErrorCode.NONE)
      throw new Error(`partition ${partition} cannot be read: ${errorName(response.errorCode)}`);
    const bytes = concatRecords(response.records);
    if (bytes.length === 0) break;
    for (let at = 0; at < bytes.length; at += batchSizeInBytes(bytes, at)) {
      const failure = checkBatch(bytes, at, bytes.length, 'log');
      if (failure !== undefined) {
        run.violations.push(`partition ${partition}: a batch near offset ${offset} is corrupt: ${failure}`);
        return expected;
      }
      for (const record of readRecords(bytes, at)) {
        checkRecord(run, partition, record.offset, record.value, expected);
        expected += 1;
      }
      offset = batchNextOffset(bytes, at);
    }
  }
  if (expected < acknowledged.length) {
    run.violations.push(
      `partition ${partition}: ${acknowledged.length} records were acknowledged, but only ${expected} ` + 'are stored',
    );
  }
  return expected;
}

function checkRecord(
  run: CrashRun,
  partition: number,
  offset: number,
  value: Uint8Array | null,
  expected: number,
): void {
  const expectedValue = recordValue(partition, expected);
  if (value === null || Buffer.compare(value, expectedValue) !== 0) {
    const found =
      value === null || value.length < 8 ? 'an unknown value' : `record ${Buffer.from(value).readInt32BE(4)}`;
    run.violations.push(
      `partition ${partition}: expected record ${expected} at offset ${offset}, found ${found}`,
    );
    return;
  }
  const acknowledgedOffset = run.acknowledged[partition]?.[expected];
  if (acknowledgedOffset !== undefined && acknowledgedOffset !== offset) {
    run.violations.push(
      `partition ${partition}: record ${expected} was acknowledged at offset ${acknowledgedOffset} but is stored at ${offset}`,
    );
  }
}

async function fetchFrom(client: WireClient, topic: string, partition: number, fetchOffset: number) {
  const partitions = [newFetchPartition({ partition, fetchOffset, partitionMaxBytes: MAX_BYTES })];
  const request = newFetchRequest({
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: MAX_BYTES,
    topics: [newFetchTopic({ topic, partitions })],
  });
  const response = (await client.request(fetchRequest, fetchResponse, request, FETCH_VERSION)).responses[0]
    ?.partitions[0];
  if (response === undefined) throw new Error('the Fetch response contains no partition');
  return response;
}
