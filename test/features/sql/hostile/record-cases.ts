// Records that attack their readers. A query reads them in its own process, but completion and the
// timeline read them in the console's.
import assert from 'node:assert/strict';
import { metadataTopicOf } from '@moldau/protocol/reserved-names';
import { DESCRIPTION_KEY } from '@moldau/store-format/description';
import type { SecuredConsole } from './secured-console.ts';

const NAMES = [
  'a") as select 1; --',
  "b'); select error('injected'); --",
  '__proto__',
  '$1',
  '\\',
  '*',
  '\n😀',
];

export const RECORD_CASES = {
  async 'treats field names as data, and keeps values of every length apart'(site: SecuredConsole) {
    const withNames = (value: unknown) => Object.fromEntries(NAMES.map((name) => [name, value]));
    // The lists outgrow a vector, and the strings are around the length that DuckDB stores inline.
    const rows = [0, 1, 2049, 5000].map((length) => ({
      ...withNames(withNames(length)),
      list: Array.from({ length }, (_, i) => (i % 7 === 6 ? null : { texts: [null, 'é\0'.repeat(i % 9)] })),
    }));
    await produce(
      site,
      'open_names',
      rows.map((row) => ({ value: JSON.stringify(row) })),
    );
    const response = await site.query(
      'select * exclude (_key, _time, _partition, _offset, _headers) from open_names',
    );
    assert.match(response, /^200 \{"isExact":true/);
    assert.deepEqual((JSON.parse(response.slice(4)) as { rows: unknown }).rows, rows);
  },

  async 'completes names although the description of an application is huge'(site: SecuredConsole) {
    const value = `[${'{},'.repeat(8_000_000)}{}]`;
    await produce(site, metadataTopicOf('open_bomb'), [{ key: DESCRIPTION_KEY, value }]);
    assert.match(await site.call('sql/tables'), /^200.*open_bomb/);
  },

  async 'follows a key through a huge record'(site: SecuredConsole) {
    // One letter outside Latin-1 doubles the size of a string.
    const value = Buffer.alloc(100 << 20, 'x').fill('가', 0, 3);
    await produce(site, 'open_huge', [
      { key: '6', value: '' },
      { key: '7', value },
      { key: '8', value },
    ]);
    assert.match(await site.call('timeline?key=7&topics=open_huge'), /event: end\n.*"found":1/);
    assert.match(await site.call('timeline?key=9&topics=open_huge'), /too large/);
  },
};

async function produce(
  { kafka }: SecuredConsole,
  topic: string,
  records: readonly { key?: string; value: string | Buffer }[],
): Promise<void> {
  await kafka.admin.topics.create(topic);
  await using producer = kafka.producer({
    compression: 'zstd',
    maxRequestSize: 1 << 27,
    bufferMemory: 1 << 28,
  });
  for (const record of records) await producer.send(topic, { ...record, partition: 0 });
}
