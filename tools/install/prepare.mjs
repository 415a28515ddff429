// The `prepare` script. It builds only in the clone that npm makes to install a git URL.
//
// Invariant: it does nothing in a user's own clone, where npm also runs it, and where a build would go stale.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build, BUILT, ROOT } from './build.mjs';

const NPM_CLONE = /[\\/]_cacache[\\/]tmp[\\/]git-clone[^\\/]*$/;

if (NPM_CLONE.test(ROOT) && !existsSync(BUILT)) {
  build(ROOT);
  // A built package does not need its sources, which are thousands of files.
  writeFileSync(join(ROOT, 'packages', '.npmignore'), '*\n');
}
