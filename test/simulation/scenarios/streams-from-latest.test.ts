import assert from 'node:assert/strict';
import { it } from 'node:test';
import { string, topic } from '@moldau/client';
import { Application, StateDatabase } from '@moldau/streams/test-support';
import { HOUR, MINUTE, simulate } from '../world.ts';

const clicks = topic('clicks', { key: string(), value: string() });

it('processes a record that is sent after start(), although the first instance dies at once', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: clicks, partitions: 3 });
    const producer = kafka.producer();
    const seen: string[] = [];
    const start = async () => {
      const process = world.spawn('instance');
      const options = { id: 'shop', from: 'latest', commitInterval: HOUR } as const;
      const app = new Application(process.connect(), options, () => new StateDatabase());
      app.stream(clicks).peek((value) => seen.push(value));
      await world.within(MINUTE, app.start());
      return process;
    };
    await producer.send(clicks, { key: 'a', value: 'before' });
    (await start()).kill();
    await producer.send(clicks, { key: 'a', value: 'after' });
    await start();
    await world.until(MINUTE, () => seen.length > 0);
    assert.deepEqual(seen, ['after']);
  }));
