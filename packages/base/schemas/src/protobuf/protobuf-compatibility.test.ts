import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CompatibilityPolicy, Direction } from '../language.ts';
import { protobufLanguage } from './protobuf-language.ts';

const parse = (text: string, imported = '') =>
  protobufLanguage.parse({ text, references: [{ name: 'b.proto', text: imported }] }, { isNew: true });
const proto3 = (fields: string, rest = ''): string => `syntax = "proto3"; message A { ${fields} } ${rest}`;
const proto2 = (fields: string, rest = ''): string => `message A { ${fields} } ${rest}`;
const compare = (
  previous: string,
  next: string,
  direction: Direction,
  policy: CompatibilityPolicy = 'LOSSLESS',
) => protobufLanguage.compare(parse(previous), parse(next), direction, policy);

describe('Protobuf compatibility', () => {
  const [one, two] = ['enum E { X = 0; }', 'enum E { X = 0; Y = 1; }'];
  // A code that starts with "~" is reported only under LOSSLESS.
  const changes: [string, string, string, backward: string, forward: string][] = [
    [
      'added, removed and renamed fields',
      proto3('bool a = 1; bool b = 2;'),
      proto3('bool c = 1; bool d = 3;'),
      '',
      '',
    ],
    [
      'reordered messages',
      proto3('', 'message B {}'),
      'syntax = "proto3"; message B {} message A {}',
      '',
      '',
    ],
    ['an added message', proto3(''), proto3('', 'message B { message C {} }'), '', 'MESSAGE_REMOVED'],
    ['a changed package', proto3(''), proto3('', 'package p;'), 'PACKAGE_CHANGED', 'PACKAGE_CHANGED'],
    ['a wider integer', proto3('int32 a = 1;'), proto3('int64 a = 1;'), '', '~FIELD_SCALAR_KIND_CHANGED'],
    ['string to bytes', proto3('string a = 1;'), proto3('bytes a = 1;'), '', '~FIELD_SCALAR_KIND_CHANGED'],
    [
      'another encoding',
      proto3('int32 a = 1;'),
      proto3('sint32 a = 1;'),
      'FIELD_SCALAR_KIND_CHANGED',
      'FIELD_SCALAR_KIND_CHANGED',
    ],
    [
      'a wider map key',
      proto3('map<int32, A> a = 1;'),
      proto3('map<int64, A> b = 1;'),
      '',
      '~FIELD_SCALAR_KIND_CHANGED',
    ],
    ['int32 to an open enum', proto3('int32 a = 1;'), proto3('E a = 1;', one), '', ''],
    [
      'a scalar to a message',
      proto3('bytes a = 1;'),
      proto3('A a = 1;'),
      'FIELD_KIND_CHANGED',
      'FIELD_KIND_CHANGED',
    ],
    [
      'another message',
      proto3('A a = 1;', 'message B {}'),
      proto3('B a = 1;', 'message B {}'),
      'FIELD_NAMED_TYPE_CHANGED',
      'FIELD_NAMED_TYPE_CHANGED',
    ],
    [
      'a repeated string',
      proto3('string a = 1;'),
      proto3('repeated string a = 1;'),
      '',
      '~FIELD_LABEL_CHANGED',
    ],
    ['a packed list', proto3('int32 a = 1;'), proto3('repeated int32 a = 1;'), '', 'FIELD_LABEL_CHANGED'],
    [
      'a changed number',
      proto3('bool a = 1;'),
      proto3('bool a = 2;'),
      '~FIELD_NUMBER_CHANGED',
      '~FIELD_NUMBER_CHANGED',
    ],
    ['a replaced field', proto3('bool a = 1;'), proto3('reserved 1; string a = 2;'), '', ''],
    [
      'one field in a new oneof',
      proto3('bool a = 1;'),
      proto3('oneof o { bool a = 1; bool b = 2; }'),
      '',
      '',
    ],
    [
      'two fields in a new oneof',
      proto3('bool a = 1; bool b = 2;'),
      proto3('oneof o { bool a = 1; bool b = 2; }'),
      'MULTIPLE_FIELDS_MOVED_TO_ONEOF',
      '',
    ],
    [
      'a larger oneof',
      proto3('oneof o { bool a = 1; }'),
      proto3('oneof o { bool a = 1; bool b = 2; }'),
      '',
      'ONEOF_FIELD_REMOVED',
    ],
    ['an added required field', proto2(''), proto2('required bool a = 1;'), 'REQUIRED_FIELD_ADDED', ''],
    [
      'a field that becomes optional',
      proto2('required bool a = 1;'),
      proto2('optional bool a = 1;'),
      '',
      'REQUIRED_FIELD_REMOVED',
    ],
    ['a larger open enum', proto3('E a = 1;', one), proto3('E a = 1;', two), '', ''],
    [
      'a larger closed enum',
      proto2('optional E a = 1;', one),
      proto2('optional E a = 1;', two),
      '',
      '~ENUM_VALUE_REMOVED',
    ],
    [
      'a larger required enum',
      proto2('required E a = 1;', one),
      proto2('required E a = 1;', two),
      '',
      'ENUM_VALUE_REMOVED',
    ],
    ['proto2 to proto3', proto2('optional E a = 1;', one), proto3('E a = 1;', one), '', '~ENUM_TYPE_CHANGED'],
    [
      'a group to a message',
      proto2('optional group G = 1 {}'),
      proto2('message G {} optional G g = 1;'),
      'FIELD_KIND_CHANGED',
      'FIELD_KIND_CHANGED',
    ],
    [
      'an extension to a wider field',
      proto2('extensions 1;', 'extend A { optional int32 a = 1; }'),
      proto2('optional int64 a = 1;'),
      '',
      '~FIELD_SCALAR_KIND_CHANGED',
    ],
  ];
  for (const [name, previous, next, backward, forward] of changes)
    it(`judges ${name}`, () => {
      for (const [direction, expected] of [
        ['BACKWARD', backward],
        ['FORWARD', forward],
      ] as const) {
        const codes = (policy: CompatibilityPolicy): string =>
          compare(previous, next, direction, policy)
            .map(({ code }) => code)
            .join(' ');
        assert.equal(codes('LOSSLESS'), expected.replace('~', ''));
        for (const policy of ['STRICT', 'LENIENT'] as const)
          assert.equal(codes(policy), expected.startsWith('~') ? '' : expected);
      }
    });

  it('describes the change from the old schema to the new one in both directions', () => {
    const [narrow, wide] = [proto3('int32 id = 1;', 'package p;'), proto3('int64 id = 1;', 'package p;')];
    assert.deepEqual(compare(narrow, wide, 'FORWARD'), [
      {
        code: 'FIELD_SCALAR_KIND_CHANGED',
        path: 'A.id',
        change:
          'The field "id" (1) changed from int32 to int64, and not every value of int64 can be read as int32.',
        fix:
          'Keep the type int32. For another type, add a field with a new number. ' +
          'To accept the risk, set compatibilityPolicy to STRICT.',
      },
    ]);
    assert.match(compare(wide, narrow, 'BACKWARD')[0]!.change, /changed from int64 to int32/);
  });

  it('compares the imported messages that fields use', () => {
    const version = (type: string) =>
      parse(
        proto3('B b = 1;', 'import "b.proto";'),
        `syntax = "proto3"; message B { ${type} n = 1; } message C { ${type} n = 1; }`,
      );
    const results = protobufLanguage.compare(version('bool'), version('string'), 'BACKWARD', 'LOSSLESS');
    assert.deepEqual(
      results.map(({ path }) => path),
      ['B.n'],
    );
  });
});
