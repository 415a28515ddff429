// The `moldau` CLI. It loads the argument parser first, then only the code of the requested subcommand.
//
// Invariant: this file must load on any Node.js version that supports ES modules, so that users of an old
// version see a clear error.

const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);

if (major < 24 && !(major === 22 && minor >= 15)) {
  process.stderr.write(
    `moldau: Node.js 22.15 or newer is required, except 23, but ${process.execPath} is version ` +
      `${process.versions.node}. Install a newer one from https://nodejs.org.\n`,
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
