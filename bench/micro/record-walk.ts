// `node bench/micro/record-walk.ts`
//
// Measures the CPU cost of validating a produced batch's records against its header, relative to the CRC-32C
// that is computed anyway. The batches have up to 1 MB each and together exceed the CPU caches. The two
// variants alternate, so that machine load affects both equally.
import { batchComputedCrc, buildBatch, RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records';
import { RecordValidator, type RecordRules } from '@moldau/protocol/records/validator';
import { median } from '../measurement.ts';
import { type Cells, number, table } from '../report.ts';

const BATCH_BYTES = 1_000_000;
const BATCHES = 64;
const ROUNDS = 15;

const RULES: RecordRules = {
  requiresKey: false,
  minAllowedTimestamp: -Infinity,
  maxAllowedTimestamp: Infinity,
  onViolation: () => {},
};

function walk(batch: Uint8Array): void {
  const records = new RecordValidator(batch, 0, RULES);
  records.push(batch, RECORD_BATCH_OVERHEAD, batch.length);
  records.finish();
}

const cpuMs = (): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
};

const rows: Cells[] = [];
for (const recordBytes of [10, 100, 1000, 10_000]) {
  for (const headers of [0, 2]) {
    const record = {
      timestamp: 1,
      value: Buffer.alloc(recordBytes, 'moldau'),
      headers: Array.from({ length: headers }, () => ({ key: 'trace', value: Buffer.alloc(16) })),
    };
    const length = Math.floor(BATCH_BYTES / (recordBytes + 60 * headers + 8));
    const template = buildBatch({ records: Array.from({ length }, () => record) });
    const batches = Array.from({ length: BATCHES }, () => Buffer.from(template));
    const bytes = template.length * BATCHES;
    const crc: number[] = [];
    const both: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      let startedAt = cpuMs();
      for (const batch of batches) batchComputedCrc(batch, 0);
      crc.push(cpuMs() - startedAt);
      startedAt = cpuMs();
      for (const batch of batches) {
        batchComputedCrc(batch, 0);
        walk(batch);
      }
      both.push(cpuMs() - startedAt);
    }
    const perGb = [crc, both].map((values) => number((median(values) * 1e9) / bytes, 0));
    rows.push([recordBytes, headers, ...perGb]);
  }
}
console.log(table(['value, bytes', 'headers', 'CRC-32C, ms/GB', 'with the walk, ms/GB'], rows));
