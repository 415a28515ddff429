// A sink's gap, and a file in the default directory of the connectors, in the fixtures.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { SinkListTopic } from '@moldau/connect/inspect';
import { until } from '../deployment.ts';
import type { FixtureBroker } from './fixture-broker.ts';
import { callConnect, send } from './fixture-requests.ts';

const NAME = 'gapped';
const SINK = { 'connector.class': 'files', topics: NAME, directory: NAME };
const FILE_TEXT = 'only the backup has this file';

export async function writeSinkGap(broker: FixtureBroker): Promise<void> {
  const { kafka } = broker;
  const sinks = openSinkList(broker);
  await kafka.admin.topics.create({ topic: NAME, partitions: 1 });
  await send(kafka, NAME, '{}');
  await callConnect(broker, 'POST', '', { name: NAME, config: SINK, initial_state: 'STOPPED' });
  await until('the sink is listed', async () => (await sinks.read()).sinks.some(isOwn));
  await kafka.admin.topics.deleteRecords({ topic: NAME, partition: 0, before: 1 });
  await callConnect(broker, 'PUT', `/${NAME}/resume`);
  await until('the gap is stored', async () => (await sinks.read()).gaps.some(isOwn));
}

export async function checkSinkGap(broker: FixtureBroker): Promise<void> {
  const accepted = await openSinkList(broker).acceptGaps(NAME);
  assert.partialDeepStrictEqual(accepted, [{ topic: NAME, partition: 0, start: 0, end: 1 }]);
}

export async function writeConnectorFile(broker: FixtureBroker): Promise<void> {
  mkdirSync(dirname(toFilePath(broker)), { recursive: true });
  writeFileSync(toFilePath(broker), FILE_TEXT);
}

export async function checkConnectorFile(broker: FixtureBroker): Promise<void> {
  assert.equal(readFileSync(toFilePath(broker), 'utf8'), FILE_TEXT);
}

function openSinkList({ kafka }: FixtureBroker): SinkListTopic {
  return new SinkListTopic(kafka, new AbortController().signal);
}

function isOwn({ connector }: { readonly connector: string }): boolean {
  return connector === NAME;
}

function toFilePath({ files }: FixtureBroker): string {
  return join(dirname(files), 'data/connect/notes/file.txt');
}
