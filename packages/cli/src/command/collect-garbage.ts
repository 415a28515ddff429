// Runs V8's garbage collector in a process that was started without `--expose-gc`.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

let collect: ((options: NodeJS.GCOptions) => unknown) | undefined;

export function collectGarbage(options: NodeJS.GCOptions): void {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc');
    collect = runInNewContext('gc') as NonNullable<typeof collect>;
    // V8 rejects cached code that was compiled with other flags.
    setFlagsFromString('--no-expose-gc');
  }
  collect(options);
}
