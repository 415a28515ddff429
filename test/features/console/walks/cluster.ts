// Brokers, clients, transactions and quotas.
import assert from 'node:assert/strict';
import { connect } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import type { Walk } from '../walk.ts';

const HOSTILE = '<img src=x onerror=alert(1)>/%';

export default {
  screens: { brokers: '/cluster', transactions: '/cluster/transactions', quotas: '/cluster/quotas' },
  async run({ tab, kafka, brokers, target }) {
    const { page } = tab;
    await using client = connect({ brokers, clientId: HOSTILE });
    await client.admin.topics.create('ledger');
    const [sent, aborted] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const producer = client.producer({ transactionalId: HOSTILE, transactionTimeout: 600_000 });
    const transaction = producer.transaction(async (tx) => {
      await tx.send('ledger', { value: 'entry' }).then(() => sent.resolve(), sent.reject);
      await aborted.promise;
    });
    const outcome = transaction.then(
      () => 'committed',
      () => 'failed',
    );
    try {
      await sent.promise;
      await page.goto('/cluster');
      await page.getByRole('cell', { name: brokers[0]! }).waitFor();
      if (target === 'cluster') await page.getByText('Held').first().waitFor();
      await tab.check('brokers');

      await page.getByRole('tab', { name: 'Clients' }).click();
      await page.getByText(target === 'kafka' ? 'Not available on this cluster' : HOSTILE).waitFor();
      await tab.check('clients');

      await page.getByRole('tab', { name: 'Transactions' }).click();
      const row = page.getByRole('row').filter({ hasText: HOSTILE });
      await row.getByRole('button', { name: 'Abort' }).waitFor();
      await tab.check('transactions');
      await row.getByRole('button', { name: 'Abort' }).click();
      await tab.submitDialog(HOSTILE);
      await row.waitFor({ state: 'detached' });
    } finally {
      aborted.resolve();
    }
    assert.equal(await outcome, 'failed');

    const listQuotas = async () => (await kafka.admin.quotas.describe()).map(({ values }) => ({ ...values }));
    await page.getByRole('tab', { name: 'Quotas' }).click();
    await page.getByRole('button', { name: 'Add quota' }).click();
    await page.getByLabel('Client ID').fill('reporting');
    await page.getByLabel('Fetch (bytes per second)').fill('1000000');
    await tab.check('quota-form');
    await tab.submitDialog();
    await page.getByText('1 MB/s').waitFor();
    await tab.check('quotas');
    await page.getByRole('button', { name: 'Edit' }).click();
    await page.getByLabel('Fetch (bytes per second)').fill('');
    await page.getByLabel('Produce (bytes per second)').fill('2000');
    await tab.submitDialog();
    await eventually(async () => assert.deepEqual(await listQuotas(), [{ producer_byte_rate: 2000 }]));
    await page.getByText('2 kB/s').waitFor();
    await page.getByRole('button', { name: 'Remove' }).click();
    await tab.submitDialog('reporting');
    await eventually(async () => assert.deepEqual(await listQuotas(), []));
    await kafka.admin.topics.delete('ledger');
  },
} satisfies Walk;
