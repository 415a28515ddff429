import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { writeReport } from './report.ts';

const machine = { cpu: 'a processor', cores: 2, memoryGb: 24, filesystem: 'ext4', node: '26.10.0' };

function write(args: readonly string[], body: string): { files: string[]; text: string } {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-report-'));
  const file = writeReport(directory.path, { name: 'paired', args, machine }, { title: 'Title', body });
  return { files: readdirSync(directory.path), text: readFileSync(file, 'utf8') };
}

test('a report has the name of its benchmark, and starts with a command without local paths', () => {
  assert.deepEqual(write(['--out', '/a', '--rounds', '2', '--before=/b', '--out=/c'], 'Body.\n'), {
    files: ['paired.md'],
    text:
      '# Title\n\n    npm run bench -- paired --rounds 2 --before DIR\n\n' +
      'Machine: 2 cores of a processor, 24 GB, ext4, Node.js 26.10.0.\n\nBody.\n',
  });
});

test('wraps prose at 110 columns, but not tables or code', () => {
  const words = (count: number): string => Array(count).fill('ab').join(' ');
  const unchanged = `| ${words(50)} |\n\n    ${words(50)}\n\n${words(37)}`;
  const { text } = write([], `${unchanged}\n\n${words(80)}`);
  assert.ok(text.endsWith(`${unchanged}\n\n${words(37)}\n${words(37)}\n${words(6)}\n`), text);
});
