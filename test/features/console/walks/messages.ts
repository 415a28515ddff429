// Searching, following, decoding, producing, redriving and exporting messages.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { eventually } from '@moldau/runtime/test-support';
import type { Walk } from '../walk.ts';

const HOSTILE = '<img src=x onerror=alert(1)>';
const LARGE_ID = '9223372036854775807';
const PROTO = 'syntax = "proto3"; message Parcel { int32 grams = 1; }';

export default {
  screens: { messages: '/topics/orders?record=0-0&filter=json.total>100' },
  async run({ tab, kafka }) {
    const { page } = tab;
    const rows = page.locator('.records tbody tr');
    const panel = page.locator('.record-panel');
    const dialog = page.getByRole('dialog');
    const button = (name: string) => page.getByRole('button', { name, exact: true });
    const expectKeys = (...keys: string[]) =>
      eventually(async () => assert.deepEqual(await rows.locator('td:nth-child(4)').allTextContents(), keys));
    const enter = async (name: string, text: string): Promise<void> => {
      await page.getByRole('textbox', { name, exact: true }).fill(text);
      await page.keyboard.press('Enter');
    };
    const readParcel = async (offset: number) => {
      await using consumer = kafka.consumer({ assign: [{ topic: 'parcels', partition: 0, offset }] });
      const { key, value, headers } = (await consumer.records().next()).value!;
      return [key, value, ...[...headers].flat()].map((part) => Buffer.from(part ?? 'null').toString());
    };
    await kafka.admin.topics.apply([
      { topic: 'parcels', partitions: 1 },
      { topic: 'parcels.dlq', partitions: 1, configs: { 'max.message.bytes': '11000000' } },
    ]);
    await using producer = kafka.producer({ maxRequestSize: 11_000_000 });

    await page.goto('/topics/orders');
    await rows.first().waitFor();
    await tab.check('messages');

    await page.goto('/topics/parcels');
    await page.getByText('No messages here yet').waitFor();
    await button('Produce').click();
    const value = `{"id":${LARGE_ID},"note":"${HOSTILE}","items":[{"sku":"lamp","fragile":true}]}`;
    await dialog.getByRole('textbox', { name: 'Key', exact: true }).fill(HOSTILE);
    await dialog.getByRole('textbox', { name: 'Value', exact: true }).fill(value);
    await button('Add header').click();
    await dialog.getByLabel('Name of header 1').fill(HOSTILE);
    await dialog.getByLabel('Value of header 1', { exact: true }).fill('web');
    await tab.check('message-form');
    await tab.submitDialog();
    await expectKeys(HOSTILE);
    assert.deepEqual(await readParcel(0), [HOSTILE, value, HOSTILE, 'web']);

    await rows.first().click();
    await panel.getByText(`"id": ${LARGE_ID},`).waitFor();
    await tab.check('message');
    await button('Edit and resend').click();
    await dialog.getByRole('textbox', { name: 'Key', exact: true }).fill('resent');
    await tab.submitDialog();
    await expectKeys('resent', HOSTILE);
    assert.deepEqual(await readParcel(1), ['resent', value, HOSTILE, 'web']);
    await button('Close the message').click();

    await button('Live tail').click();
    await producer.send('parcels', { key: 'live', value: Buffer.from([8, 150, 1]) });
    await expectKeys('live', 'resent', HOSTILE);
    await button('Pause').click();
    await button('Resume').waitFor();
    await producer.send('parcels', { key: 'paused', value: '=1+1' });
    await button('Resume').click();
    await expectKeys('paused', 'live', 'resent', HOSTILE);

    await page.getByLabel('Start').selectOption('offset');
    await enter('Offset', '1');
    await expectKeys('resent', 'live', 'paused');
    await button('Export').click();
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('menuitem', { name: 'The listed messages: CSV' }).click(),
    ]);
    assert.match(
      await readFile(await download.path(), 'utf8'),
      /^.*headers,error\r\n0,1,.*\r\n0,2,.*\r\n0,3,.*"'=1\+1",,\r\n$/,
    );
    await page.getByLabel('Start').selectOption('time');
    await enter('Filter', `json.id=${LARGE_ID}`);
    await expectKeys(HOSTILE, 'resent');
    await page.getByRole('button', { name: 'Remove the filter' }).click();
    await enter('Key', 'live');
    await expectKeys('live');
    await page.getByLabel('Value format').selectOption('protobuf');
    await dialog.getByRole('textbox', { name: 'Schema' }).fill(PROTO);
    await button('Apply').click();
    await rows.getByText('{"grams":150}').click();
    await page.reload();
    await panel.getByText('"grams": 150').waitFor();
    await button('Edit and resend').click();
    await dialog.getByRole('textbox', { name: 'Value', exact: true }).fill('{"grams": 7}');
    await tab.submitDialog();
    assert.deepEqual(await readParcel(4), ['live', '\x08\x07']);

    const headers = {
      '__connect.errors.topic': 'parcels',
      '__connect.errors.partition': '0',
      '__connect.errors.offset': '0',
      '__connect.errors.connector.name': 'warehouse-sink',
      '__connect.errors.exception.message': `Unexpected token in ${HOSTILE}`,
    };
    await producer.send('parcels.dlq', { key: 'huge', value: 'x'.repeat(10_000_000) });
    await producer.send('parcels.dlq', { key: 'deep', value: '['.repeat(200_000) + ']'.repeat(200_000) });
    await producer.send('parcels.dlq', { key: 'failed', value: 'retry me', headers });
    const declined = { ...headers, '__connect.errors.exception.message': 'Card declined' };
    for (const key of ['wanted', 'unwanted'])
      await producer.send('parcels.dlq', { key, value: '{"paid":false}', headers: declined });
    await page.goto('/topics/parcels.dlq?record=0-0');
    await panel.getByText('Only the beginning is shown').waitFor();
    await rows.getByText('deep').click();
    await panel.getByText('JSON', { exact: true }).waitFor();
    await rows.getByText('failed').click();
    await panel.getByText('Failed in warehouse-sink').waitFor();
    await tab.check('dead-letter');
    await button('Close the message').click();
    await rows.getByText('Card declined').first().waitFor();
    await tab.check('dead-letters');
    await button('Redrive 3').click();
    await dialog.getByLabel('Error', { exact: true }).selectOption('Card declined');
    await dialog.getByLabel('unwanted').uncheck();
    await tab.check('redrive');
    await tab.submitDialog();
    assert.deepEqual(await readParcel(5), [
      'wanted',
      '{"paid":false}',
      'moldau.redrive.for',
      'warehouse-sink',
      'moldau.redrive.offset',
      '0',
    ]);
    assert.equal(
      (await kafka.admin.offsets.list({ topic: 'parcels', partition: 0, at: 'latest' })).offset,
      6,
    );

    await enter('Filter', 'json.paid=false');
    await page.getByText('Messages that this filter could not examine: 3.').waitFor();
    await tab.check('skipped-messages');
    await page.getByRole('button', { name: 'Remove the filter' }).click();
    await enter('Filter', 'unwanted');
    await expectKeys('unwanted');
    await page.getByRole('button', { name: 'Remove the filter' }).click();
    await rows.getByText('failed', { exact: true }).waitFor();

    // The search never responds, so it is certain to be running when it is cancelled.
    await page.route('**/records/search*', () => {}, { times: 1 });
    await enter('Filter', 'retry me');
    await button('Cancel').click();
    await page.unrouteAll();
    await button('Continue the search').click();
    await expectKeys('failed');

    // Another client has hashed the key to a different partition than ours does.
    await kafka.admin.topics.create({ topic: 'parcels.keyed', partitions: 2 });
    const { partition: ours } = await producer.send('parcels.keyed', { key: 'p-1', value: 'ours' });
    await producer.send('parcels.keyed', { key: 'p-1', value: 'theirs', partition: 1 - ours });
    await page.goto(`/topics/parcels.keyed?record=${1 - ours}-0`);
    await button('Edit and resend').click();
    await dialog.getByRole('textbox', { name: 'Value', exact: true }).fill('corrected');
    await tab.check('resend');
    await tab.submitDialog();
    const end = await kafka.admin.offsets.list({ topic: 'parcels.keyed', partition: 1 - ours, at: 'latest' });
    assert.equal(end.offset, 2);
    await kafka.admin.topics.delete(['parcels', 'parcels.dlq', 'parcels.keyed']);
  },
} satisfies Walk;
