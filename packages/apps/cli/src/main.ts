// The `moldau` CLI. It loads the argument parser first, then only the code of the requested subcommand.
//
// Invariant: this file must load on any Node.js version that supports ES modules, so that users of an old
// version see a clear error.

const MIN_NODE_VERSION = 24;

if (Number.parseInt(process.versions.node, 10) < MIN_NODE_VERSION) {
  process.stderr.write(
    `moldau: Node.js ${MIN_NODE_VERSION} or newer is required, but ${process.execPath} is version ` +
      `${process.versions.node}.\n`,
  );
  process.exit(2);
}

(await import('@moldau/runtime/node/compile-cache')).enablePrivateCompileCache();
await import('@moldau/runtime/node/import-hook');

// EPIPE is not an error. It means that the reading program, such as `head` or `less`, closed the pipe.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
  process.exit();
});

const { runProgram } = await import('./command/program.ts');
const { COMMANDS } = await import('./commands.ts');
const { describeVersion } = await import('@moldau/server/version');
await runProgram(COMMANDS, process.argv.slice(2), describeVersion);
