import assert from 'node:assert/strict';
import { it } from 'node:test';

import { DiskError, type DiskErrorCode } from '../disk.ts';
import { diskCall } from './disk-call.ts';

const CASES: readonly [errno: string, code: DiskErrorCode][] = [
  ['ENOENT', 'NOT_FOUND'],
  ['ENOSPC', 'NO_SPACE'],
  ['EDQUOT', 'NO_SPACE'],
  ['EFBIG', 'NO_SPACE'],
  ['EIO', 'IO'],
  ['EROFS', 'IO'],
  ['EUCLEAN', 'IO'],
  ['EACCES', 'DENIED'],
  ['EPERM', 'DENIED'],
  ['EWHATEVER', 'OTHER'],
];

for (const [errno, code] of CASES) {
  it(`maps ${errno} to ${code} and includes the operation, path and cause`, async () => {
    const cause = Object.assign(new Error(errno), { code: errno });
    await assert.rejects(
      diskCall('/some/file', 'open', (done) => done(cause, undefined)),
      (error) => {
        assert.ok(error instanceof DiskError);
        assert.deepEqual([error.code, error.path, error.cause], [code, '/some/file', cause]);
        assert.match(error.message, new RegExp(`^Cannot open /some/file: .*\\(${errno}\\)$`));
        return true;
      },
    );
  });
}

it('converts a synchronous exception into a DiskError', () =>
  assert.rejects(
    diskCall('a\0b', 'open', () => {
      throw new TypeError('a NUL in it');
    }),
    (error) => error instanceof DiskError && error.code === 'OTHER' && /a NUL in it/.test(error.message),
  ));

it('retries after EMFILE and ENFILE', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] });
  const errorCodes = ['EMFILE', 'ENFILE', undefined];
  const opened = diskCall<number>('/some/file', 'open', (done) => {
    const code = errorCodes.shift();
    if (code === undefined) done(null, 7);
    else done(Object.assign(new Error(code), { code }), 0);
  });
  context.mock.timers.tick(100);
  context.mock.timers.tick(100);
  assert.equal(await opened, 7);
  assert.deepEqual(errorCodes, []);
});
