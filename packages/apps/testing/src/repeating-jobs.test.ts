// Tier: ci, because each occurrence is a transaction over real sockets.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, queue } from '@moldau/client';
import { startBroker } from './start-broker.ts';

const HOUR_MS = 3_600_000;

for (const clock of ['real', 'manual'] as const)
  test(`advancing the clock adds each occurrence of a repeating job (${clock})`, async () => {
    await using broker = await startBroker({ clock });
    await using kafka = connect(broker.connection);
    const reports = queue(kafka, 'reports');
    await broker.clock.advance(HOUR_MS - (broker.clock.now() % HOUR_MS) + 1000);
    await reports.repeat('hourly', { cron: '0 * * * *' }, 'report');
    await broker.clock.advance(72 * HOUR_MS);
    assert.equal((await reports.counts()).waiting, 72);
    const done = Promise.withResolvers<void>();
    let calls = 0;
    const worker = reports.work(() => ++calls === 72 && done.resolve());
    await done.promise;
    await worker.close();
  });
