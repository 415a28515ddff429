import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseSchemaArgument } from './schema-arguments.ts';

test('distinguishes subjects, versions, ids and files', () => {
  for (const [text, expected] of [
    ['orders-value', { subject: 'orders-value', version: undefined }],
    [':.team:shop.Order@3', { subject: ':.team:shop.Order', version: 3 }],
    ['a@b', { subject: 'a@b', version: undefined }],
    ['shop/money.proto', { file: 'shop/money.proto' }],
    ['shop/money.proto@latest', { subject: 'shop/money.proto', version: 'latest' }],
    ['./schema.txt', { file: './schema.txt' }],
    ['id:7', { id: 7 }],
    ['id:7@1', { subject: 'id:7', version: 1 }],
    ['id:3F2B6C1E-0000-4000-8000-000000000000', { id: '3f2b6c1e-0000-4000-8000-000000000000' }],
  ] as const)
    assert.deepEqual(parseSchemaArgument(text), expected);
});
