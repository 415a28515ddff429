import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RawConfig } from '@moldau/connect/toolkit';
import { parseSourceConfigs } from '../../../test-support/simulated-source.ts';
import { CaptureConfig } from '../capture-config.ts';
import { ColumnFilter } from '../column-filter.ts';
import { publishedColumns } from './published-columns.ts';

const columns = ['id', 'email', 'hash'].map((name, index) => ({
  name,
  number: index + 1,
  isKey: index === 0,
}));
const TABLES = ['users', 'signals'].map((name, oid) => ({ oid, schema: 'public', name, columns }));

async function list(raw: RawConfig): Promise<string> {
  const config = new CaptureConfig(
    await parseSourceConfigs({ 'signal.data.collection': 'public.signals', ...raw }),
  );
  const connection = { query: () => Promise.resolve(TABLES) } as never;
  const filter = new ColumnFilter(config.columnRules);
  return (await publishedColumns(connection, config, filter, { captured: [], addable: [] })).join('\n');
}

test('lists the columns of a data table that its filters and masks leave', async () => {
  assert.equal(await list({}), 'public.users: id, email, hash');
  assert.equal(
    await list({ 'column.exclude.list': '.*hash', 'column.mask.with.8.chars': '.*email' }),
    'public.users: id, email (masked)',
  );
});

test('lists a hidden column that the key still has', async () => {
  assert.equal(await list({ 'column.include.list': '.*email' }), 'public.users: id (in the key), email');
  assert.equal(
    await list({ 'column.exclude.list': '.*id,.*email', 'message.key.columns': 'public.users:email' }),
    'public.users: email (in the key), hash',
  );
});
