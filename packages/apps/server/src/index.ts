// The server of `moldau serve`, for a program that embeds it: `await using server = await startServer()`.
export { type Server, startServer } from './start-server.ts';
export type { ServerOptions, ServerSecurity, StartupUser } from './server-options.ts';
