// The requests that several kinds of stored state use to write and to check.
import assert from 'node:assert/strict';
import { type Kafka, minutes } from '@moldau/client';
import { type Deployment, until } from '../deployment.ts';
import { ADMIN, type FixtureBroker } from './fixture-broker.ts';

export type Isolation = 'read_committed' | 'read_uncommitted';

interface TextRecord {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: string | null;
  readonly value: string | null;
  /** The header `index`. */
  readonly header: string | null | undefined;
}

export const CALL = { signal: new AbortController().signal, timeout: minutes(3) };

export function format({ offset, key, value }: TextRecord): string {
  return key === null ? `${offset} ${value}` : `${offset} ${key}=${value}`;
}

export async function send(kafka: Kafka, name: string, ...values: string[]): Promise<void> {
  await using producer = kafka.producer();
  await producer.sendMany(
    name,
    values.map((value) => ({ value })),
  );
}

/** Reads partition 0 from its start, up to and including the record whose value contains `last`. */
export async function readUntil(
  kafka: Kafka,
  name: string,
  last: string,
  isolation: Isolation = 'read_committed',
): Promise<TextRecord[]> {
  const toText = (bytes: Uint8Array | null) => (bytes === null ? null : Buffer.from(bytes).toString());
  const records: TextRecord[] = [];
  await using consumer = kafka.consumer({
    assign: [{ topic: name, partition: 0 }],
    from: 'earliest',
    isolation,
  });
  for await (const { offset, timestamp, key, value, headers } of consumer) {
    records.push({
      offset,
      timestamp,
      key: toText(key),
      value: toText(value),
      header: headers.text('index'),
    });
    if (toText(value)?.includes(last) === true) break;
  }
  return records;
}

/** Repeats a request below /connectors until the worker accepts it. Resolves to the response. */
export async function callConnect(
  { httpUrl }: FixtureBroker,
  method: string,
  path: string,
  body?: object,
): Promise<unknown> {
  const authorization = `Basic ${btoa(`${ADMIN.username}:${ADMIN.password}`)}`;
  const headers = { authorization, 'content-type': 'application/json' };
  let text = '';
  await until(`the worker accepts ${method} /connectors${path}`, async () => {
    const response = await fetch(`${httpUrl}/connect/connectors${path}`, {
      method,
      headers,
      body: body === undefined ? null : JSON.stringify(body),
    });
    text = await response.text();
    assert.notEqual(response.status, 400, text);
    return response.ok;
  });
  return text === '' ? undefined : JSON.parse(text);
}

/** Runs `moldau`, and fails unless it succeeds. Resolves to its output. */
export async function runCli(deployment: Deployment, ...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await deployment.cli(...args);
  assert.equal(status, 0, stdout + stderr);
  return stdout;
}
