import assert from 'node:assert/strict';
import { test } from 'node:test';
import { joinLines, splitStatements } from './statements.ts';

test('a semicolon in quotes or in a comment ends no statement', () => {
  for (const part of ["'a'';'", '";"', String.raw`E'\';'`, '$$;$$', '$a$ $$; $a$', "-- ';\n", '/* ;\n */']) {
    const statement = `select ${part};`;
    assert.deepEqual(splitStatements(`${statement} from`), { statements: [statement], rest: 'from' });
  }
  assert.equal(splitStatements(String.raw`select a like'\';`).rest, '');
});

test('an open quote or comment continues on the next line', () => {
  for (const rest of ["select ';\n", '/* ;\n', 'select $$;\n'])
    assert.deepEqual(splitStatements(rest), { statements: [], rest });
});

test('comments and semicolons alone start no statement', () => {
  assert.deepEqual(splitStatements('from a;; /* b */ -- c\n'), { statements: ['from a;'], rest: '' });
});

test('joining lines keeps the meaning of comments and strings', () => {
  assert.equal(joinLines("select 'a  --\nb' -- c\n  from d;"), "select 'a  --\nb' from d;");
});
