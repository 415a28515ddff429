import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { it } from 'node:test';
import { POSIX_ONLY } from '../../../test-support/posix-only.ts';

it('returns the file descriptor limit of the process', POSIX_ONLY, () => {
  const script = `import { openFileLimit } from ${JSON.stringify(import.meta.resolve('./open-file-limit.ts'))}; console.log(openFileLimit());`;
  const command = `ulimit -n 213 && exec "$0" --input-type=module -e "$1"`;
  assert.equal(execFileSync('sh', ['-c', command, process.execPath, script], { encoding: 'utf8' }), '213\n');
});
