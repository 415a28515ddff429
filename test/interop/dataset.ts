// The suite's records: 10,000 real flights (flights-10k.json from npm vega-datasets), keyed by origin
// airport. As in real topics, the 59 keys are heavily skewed. Values have 80 to 100 bytes.
//
// Values are not unique, so a record is identified by its position among the records of its key. The original
// timestamps are from 2001 and would expire immediately. They are replaced with timestamps one second apart
// that end at the current time.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { nodeClientsDirectory } from './clients-node/folder.ts';

export interface Row {
  readonly key: string;
  readonly value: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly timestamp: number;
}

export const SOURCE = 'flights-10k.json';

/** Reads the data set from the installed package. */
export function loadRows(now: number): Row[] {
  const path = join(nodeClientsDirectory, 'node_modules', 'vega-datasets', 'data', SOURCE);
  const flights = JSON.parse(readFileSync(path, 'utf8')) as { origin: string }[];
  return flights.map((flight, index) => ({
    key: flight.origin,
    value: JSON.stringify(flight),
    headers: { source: SOURCE, row: String(index) },
    timestamp: now - (flights.length - 1 - index) * 1000,
  }));
}
