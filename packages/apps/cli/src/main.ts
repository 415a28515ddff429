// The `moldau` CLI. It loads the argument parser first, then only the code of the requested subcommand.
//
// Invariant: this file must load on any Node.js version that supports ES modules, so that users of an old
// version see a clear error.
import * as nodeModule from 'node:module';

const MIN_NODE_VERSION = 24;

if (Number.parseInt(process.versions.node, 10) < MIN_NODE_VERSION) {
  process.stderr.write(
    `moldau: Node.js ${MIN_NODE_VERSION} or newer is required, but ${process.execPath} is version ` +
      `${process.versions.node}.\n`,
  );
  process.exit(2);
}

(await import('@moldau/runtime/node/compile-cache')).enablePrivateCompileCache();

// This hook resolves the imports between Moldau's own modules without Node's resolver. Its file system calls
// would take about 10% of the installed CLI's startup time, and 30% in a checkout.
const own = import.meta.url.endsWith('.ts')
  ? { directory: new URL('../../..', import.meta.url).href, extension: '.ts', format: 'module-typescript' }
  : { directory: new URL('.', import.meta.url).href, extension: '.js', format: 'module' };
const packageEntries = new Map<string, string>();
nodeModule.registerHooks({
  resolve(specifier, context, next) {
    // Node.js keeps each module's code cache in native memory until the cache is flushed.
    nodeModule.flushCompileCache();
    if (context.parentURL?.startsWith(own.directory) !== true) return next(specifier, context);
    const url = specifier.startsWith('.')
      ? new URL(specifier, context.parentURL).href
      : packageEntries.get(specifier);
    if (url?.endsWith(own.extension) === true) return { url, format: own.format, shortCircuit: true };
    const resolved = next(specifier, context);
    if (specifier.startsWith('@moldau/')) packageEntries.set(specifier, resolved.url);
    return resolved;
  },
});

// EPIPE is not an error. It means that the reading program, such as `head` or `less`, closed the pipe.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
  process.exit();
});

const { runProgram } = await import('./command/program.ts');
const { COMMANDS } = await import('./commands.ts');
const { describeVersion } = await import('@moldau/server/version');
await runProgram(COMMANDS, process.argv.slice(2), describeVersion);
