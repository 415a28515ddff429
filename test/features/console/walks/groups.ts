// The group list, classic, consumer and share groups, and the group actions.
import assert from 'node:assert/strict';
import { connect } from '@moldau/client';
import type { Walk } from '../walk.ts';

const HOSTILE = '<img src=x onerror=alert(1)>/%2F?';

export default {
  screens: { groups: '/groups', group: '/groups/archiver' },
  async run({ tab, kafka, brokers }) {
    const { page } = tab;
    const { groups } = kafka.admin;
    await groups.alterOffsets(HOSTILE, [{ topic: 'clicks', partition: 0, offset: 1 }]);
    await using worker = connect({ brokers, clientId: 'mailer-1' });
    const mailer = worker.shareConsumer({ group: 'mailer', topics: ['orders'] });
    await mailer[Symbol.asyncIterator]().next();

    await page.goto('/groups');
    await page.getByRole('link', { name: 'mailer' }).waitFor();
    await tab.check('groups');
    for (const [type, name, clientId] of [
      ['share', 'mailer', 'mailer-1'],
      ['consumer', 'billing', 'billing'],
      ['classic', 'archiver', 'archiver'],
    ] as const) {
      await page.getByRole('navigation').getByRole('link', { name: 'Groups' }).click();
      await page.getByLabel('Group type').selectOption(type);
      await page.getByRole('link', { name }).click();
      await page.getByRole('tab', { name: 'Members' }).click();
      await page.getByRole('table', { name: 'Members' }).getByText(clientId, { exact: true }).waitFor();
    }
    await page.getByRole('tab', { name: 'Partitions' }).click();
    await page.getByRole('img', { name: 'Lag in time' }).waitFor();
    await tab.check('group');

    await page.getByRole('navigation').getByRole('link', { name: 'Groups' }).click();
    await page.getByRole('link', { name: HOSTILE }).click();
    await page.getByRole('heading', { name: HOSTILE }).waitFor();
    await page.getByRole('button', { name: 'Reset offsets' }).click();
    await page.getByText('Records to read again: 1. Records to skip: 0.').waitFor();
    await tab.check('reset-offsets');
    await tab.submitDialog(HOSTILE);
    assert.deepEqual(
      (await groups.committed(HOSTILE)).map(({ offset }) => offset),
      [0, 0, 0, 0, 0, 0],
    );
    await page.getByRole('button', { name: 'Delete group' }).click();
    await tab.submitDialog(HOSTILE);
    await page.waitForURL('/groups');
    assert.deepEqual(await groups.committed(HOSTILE), []);
  },
} satisfies Walk;
