// Scaffolding for the tests of other packages and for the suites in test/.

export { createFullProgram } from '../src/command/program.ts';
export { COMMANDS } from '../src/commands.ts';
