import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findBlock, parseBlocks } from './blocks.ts';

const PAGE = `# Title

## The \`first\` step

    one \\
      --flag
    # a comment

    two

1. A list item, whose text
   continues with \`inline
   code\`.

   - A nested item

     whose second paragraph is not code.

   The item's block:

       three

2. Another item.

   \`\`\`sh
   for x in a b; do
     four
   done
   cat <<'END'
   text
   END
   \`\`\`

## Other

<!-- not run: no engine -->

\`\`\`
five
\`\`\`

\`\`\`yaml
key: value
\`\`\`

    six
`;
const blocks = parseBlocks('a.md', PAGE);

test('finds the commands of indented and fenced blocks, also inside list items', () => {
  assert.deepEqual(
    blocks
      .filter(({ kind }) => kind === 'commands')
      .map(({ section, commands }) => [section, ...commands.map(({ text }) => text)]),
    [
      ['a.md#the-first-step', 'one \\\n  --flag', 'two'],
      ['a.md#the-first-step', 'three'],
      ['a.md#the-first-step', 'for x in a b; do\n  four\ndone', "cat <<'END'\ntext\nEND"],
      ['a.md#other', 'five'],
      ['a.md#other', 'six'],
    ],
  );
  assert.equal(blocks[0]!.commands[1]!.location, 'a.md:9');
});

test('applies a "not run" mark only to the next block', () => {
  assert.deepEqual(
    blocks.flatMap(({ text, notRun }) => (notRun === undefined ? [] : [[text, notRun]])),
    [['five', 'no engine']],
  );
});

test('rejects a reference that matches no block or several', () => {
  assert.equal(findBlock('a.md#the-first-step inline', blocks).text, 'inline code');
  assert.equal(findBlock('a.md#other key', blocks).kind, 'file');
  assert.throws(() => findBlock('a.md#other', blocks), /matches 2/);
  assert.throws(() => findBlock('a.md#other three', blocks), /matches 0/);
});
