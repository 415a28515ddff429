// The queues, the redrive of dead jobs, and the actions on schedules.
import assert from 'node:assert/strict';
import { connect, PermanentError } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import type { Walk } from '../walk.ts';

const HOSTILE = '<img src=x onerror=alert(1)>/%2F?';

export default {
  targets: ['local', 'cluster'],
  screens: { jobs: '/jobs' },
  async run({ tab, kafka, brokers }) {
    const { page } = tab;
    await kafka.admin.topics.create({ topic: 'letters', partitions: 1 });
    await kafka.admin.configs.alter({
      type: 'group',
      name: 'postman',
      set: { 'share.auto.offset.reset': 'earliest' },
    });
    await using client = connect({ brokers });
    await client
      .producer()
      .sendMany('letters', [
        { value: 'Your order has shipped' },
        { key: 'ada', value: 'Your cart is waiting', delay: 3_600_000, scheduleId: 'cart-ada' },
        { value: HOSTILE, delay: 86_400_000, scheduleId: HOSTILE },
      ]);
    const calls: string[] = [];
    void client.shareConsumer({ group: 'postman', topics: ['letters'] }).run({
      handler({ value }) {
        if (calls.push(Buffer.from(value!).toString()) === 1) throw new PermanentError('no such address');
      },
    });

    await page.goto('/jobs');
    const queue = page.getByRole('row').filter({ hasText: 'postman' });
    await queue.getByRole('link', { name: '1', exact: true }).waitFor();
    await tab.check('jobs');
    await queue.getByRole('button', { name: 'Redrive' }).click();
    await tab.submitDialog();
    await eventually(async () => assert.equal(calls.length, 2));

    await page
      .getByRole('table', { name: 'Scheduled records' })
      .getByRole('link', { name: 'letters' })
      .click();
    const row = (id: string) => page.getByRole('row').filter({ hasText: id });
    await row(HOSTILE).waitFor();
    await tab.check('schedules');
    await row(HOSTILE).getByRole('button', { name: 'Cancel' }).click();
    await tab.submitDialog();
    await row(HOSTILE).waitFor({ state: 'detached' });
    await row('cart-ada').getByRole('button', { name: 'Deliver now' }).click();
    await tab.submitDialog();
    await eventually(async () => assert.deepEqual(calls.slice(2), ['Your cart is waiting']));
  },
} satisfies Walk;
