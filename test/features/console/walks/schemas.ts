// The subject list, a subject's tabs, the compatibility check, and a record that is produced with a schema.
import assert from 'node:assert/strict';
import type { Walk } from '../walk.ts';

const MONEY = `syntax = "proto3";
package shop;

message Money {
  string currency = 1;
  int64 cents = 2;
}`;
const REFUND = `syntax = "proto3";
package shop;
import "money.proto";

message Refund {
  string order_id = 1;
  Money amount = 2;
}`;

const shipment = (weightType: string, ...more: object[]): string =>
  JSON.stringify(
    {
      type: 'record',
      name: 'Shipment',
      fields: [{ name: 'id', type: 'string' }, { name: 'grams', type: weightType }, ...more],
    },
    undefined,
    2,
  );

export default {
  targets: ['local', 'cluster'],
  screens: { schemas: '/schemas', 'schema-diff': '/schemas/shipments-value/compare' },
  async run({ tab, kafka }) {
    const { page } = tab;
    const dialog = page.getByRole('dialog');
    const click = (name: string) => page.getByRole('button', { name, exact: true }).first().click();
    const openTab = (name: string) => page.getByRole('tab', { name, exact: true }).click();
    const editor = page.getByRole('textbox', { name: 'Schema', exact: true });
    // With fill(), Chromium tries to keep the old text's color as an inline style, which the page forbids.
    const replaceSchema = async (text: string): Promise<void> => {
      await editor.press('ControlOrMeta+a');
      await editor.press('Delete');
      await page.keyboard.insertText(text);
    };
    const register = async (): Promise<void> => {
      await page.getByText('The subject accepts this schema.').waitFor();
      await click('Register schema');
      await tab.submitDialog();
    };
    await page.goto('/schemas');
    await page.getByText('No schemas yet').waitFor();
    await tab.check('schemas-empty');

    await kafka.admin.topics.create({ topic: 'shipments', partitions: 1 });
    await page.goto('/topics/shipments/schemas');
    await page.getByRole('link', { name: 'Register schema' }).click();
    await replaceSchema(shipment('int'));
    await register();
    await openTab('New version');
    await page.getByText('Same as version 1').waitFor();
    await replaceSchema(shipment('boolean', { name: 'carrier', type: 'string' }));
    await page
      .locator('[data-reason]')
      .filter({ hasText: 'Shipment.carrier' })
      .getByText('Give "carrier" a default')
      .waitFor();
    assert.ok(await page.getByRole('button', { name: 'Register schema' }).isDisabled());
    await tab.check('schema-check');
    await replaceSchema(shipment('long', { name: 'carrier', type: 'string', default: 'post' }));
    await register();
    await openTab('Versions');
    await page.getByRole('link', { name: 'Version 2' }).waitFor();
    await tab.check('schema-versions');
    await page.getByRole('link', { name: 'Changes' }).click();
    await page.locator('del').filter({ hasText: '"int"' }).waitFor();
    await page.locator('ins').filter({ hasText: '"carrier"' }).waitFor();
    await tab.check('schema-diff');
    await click('Compatibility');
    await dialog.getByLabel('Level').selectOption('FULL');
    await tab.submitDialog();
    await page.getByText('FULL · A new version').waitFor();

    await page.goto('/topics/shipments');
    await click('Produce');
    await dialog.getByText('The JSON is encoded with version 2 of shipments-value.').waitFor();
    await dialog.getByRole('textbox', { name: 'Value', exact: true }).getByText('"grams"').waitFor();
    await tab.check('schema-template');
    await dialog
      .getByRole('textbox', { name: 'Value', exact: true })
      .fill('{"id":"s-1","grams":250,"carrier":"bike"}');
    await tab.submitDialog();
    await page.goto('/topics/shipments?record=0-0');
    await page.getByRole('link', { name: /^Schema \d+$/ }).click();
    await page.waitForURL('/schemas/shipments-value?version=2');
    await page.goto('/topics/shipments/schemas');
    const valueRow = page.getByRole('table', { name: 'Validation' }).getByRole('row', { name: /^Value/ });
    await valueRow.getByRole('button', { name: 'Edit' }).click();
    await dialog.getByLabel('Schema ID').selectOption('reject');
    await dialog.getByLabel('Payload').selectOption('log');
    await tab.submitDialog();
    await valueRow.getByText('Reject invalid').waitFor();
    await tab.check('topic-schemas');

    const money = await page.request.post('/api/v1/subjects/money/versions', {
      data: { type: 'PROTOBUF', schema: MONEY },
    });
    assert.ok(money.ok());
    await page.goto('/schemas?new=refunds-value');
    await page.getByLabel('Type').selectOption('PROTOBUF');
    await replaceSchema(REFUND);
    await click('Add reference');
    await page.getByLabel('Reference 1: Name').fill('money.proto');
    await page.getByLabel('Reference 1: Subject').fill('money');
    await page.getByText('The subject accepts this schema.').waitFor();
    await tab.check('schema-new');
    await register();
    await page.getByRole('link', { name: 'money@1' }).waitFor();
    await tab.check('subject');
    await page.getByRole('link', { name: 'money@1' }).click();
    await page.getByRole('link', { name: 'refunds-value@1' }).click();
    await page.getByRole('heading', { name: 'refunds-value' }).waitFor();
    await click('Delete subject');
    await tab.submitDialog('refunds-value');
    await page.getByRole('link', { name: 'shipments-value' }).waitFor();
    await page.getByRole('link', { name: 'refunds-value' }).waitFor({ state: 'detached' });
    await tab.check('schemas');
  },
} satisfies Walk;
