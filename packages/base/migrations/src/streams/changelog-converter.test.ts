// The records are from changelogs of 51f6fa967. test/simulation/streams/earlier-versions has whole ones.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ChangelogConverter } from './changelog-converter.ts';
import { type Codec, toText } from './stored-application.ts';

const CODEC: Codec = {
  decodeKey: (text) => JSON.parse(text.slice(1)),
  encodeRowKey: (key) => `a${(key as string[]).map((element) => `s${element}\u0002!`).join('')}`,
  decodeAsStored: JSON.parse,
};
const OLD_KEY = 'o["/cart","bo"]';
const NEW_KEY = 'as/cart\u0002!sbo\u0002!';
const HEADER =
  '{"version":1,"arrayOrder":"elements","entries":2,"checksum":505555108,"observed":1000059000,' +
  '"time":1000056000,"sequence":1000059000,"head":0,"inputs":{"shop.visits-repartition":{"offset":37}}}';

function convert(converter: ChangelogConverter, key: string, value: string | null): [string, string] {
  const bytes = value === null ? null : Buffer.from(value);
  const converted = converter.convert({
    offset: 0,
    timestamp: 0,
    key: Buffer.from(key),
    value: bytes,
    headers: [],
  });
  return [toText(converted.key), toText(converted.value)];
}

it('converts an array only where the store has the key of a row', () => {
  const keyOf = (kind: string, key: string) => convert(new ChangelogConverter(kind, CODEC), key, '0 0')[0];
  for (const [kind, pattern] of [
    ['the result of count()', 'KEY'],
    ["a processor's entries", 'KEY'],
    ['the final results of count() for 100000 ms every 100000 ms', 'o00000gjdgxsKEY'],
    ['the expiries of rows', 'kKEY'],
    ['the earlier rows of a table', 'vKEY\u000100000gjeqgo'],
    ['the earlier rows of a table', 'x00000gjeqgoKEY'],
  ] as const)
    assert.equal(keyOf(kind, pattern.replace('KEY', OLD_KEY)), pattern.replace('KEY', NEW_KEY));
  for (const [kind, key] of [
    ['the results of count() for sessions with a gap of 3000 ms', `o${OLD_KEY}`],
    ['a table', NEW_KEY],
    ['a table', 'o{"page":"/"}'],
    ['a table', 'o[invalid'],
  ] as const)
    assert.equal(keyOf(kind, key), key);
});

it('changes the checksum only while the store has a converted key', () => {
  const converter = new ChangelogConverter('a table', CODEC);
  convert(converter, OLD_KEY, '1000036000 5');
  convert(converter, OLD_KEY, '1000059000 6');
  convert(converter, '!', HEADER);
  assert.notEqual(converter.state.newChecksum, 505_555_108);
  assert.deepEqual(convert(converter, OLD_KEY, null), [NEW_KEY, '']);
  assert.equal(
    convert(converter, '!', HEADER)[1],
    '{"format":1,"version":1,"entries":2,"checksum":505555108,"observed":1000059000,"time":1000056000,' +
      '"sequence":1000059000,"head":0}',
  );
  assert.deepEqual(convert(converter, '!', '{"version":"x"}'), ['!', '{"version":"x"}']);
});
